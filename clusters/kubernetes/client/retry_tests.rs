//! Tests when requests are resent. If the server may have processed a request, the attempt fails. If the
//! server signals that it did not process the request, the client resends the request once.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Mutex, mpsc},
    thread,
    time::Duration,
};

use recoup_model::cluster::observation::{Conn, FailureClass};
use tokio::{
    io::AsyncReadExt,
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
};

use super::{
    api::parse_base,
    http::{Call, Http1Client, read, successful},
    tls::trust,
};
use crate::kubernetes::{example::server, noting_resends};

const SOON: Duration = Duration::from_secs(5);

/// The frames of HTTP/2 that matter here (RFC 9113, section 6).
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const ACK: u8 = 1;
/// END_STREAM and END_HEADERS.
const END_FLAGS: u8 = 5;
/// `:status: 200`, from HPACK's static table.
const OK: &[u8] = &[0x88];
const REFUSED_STREAM: [u8; 4] = [0, 0, 0, 7];

/// Identifies a request by the zero-based index of its connection and by its HTTP/2 stream ID.
type RequestId = (usize, u32);

/// An HTTP/2 server without TLS.
struct Http2 {
    base: String,
    asked: Arc<Mutex<Vec<RequestId>>>,
    /// Receives a message when a client acknowledges a ping, which proves that the client has read all
    /// earlier frames.
    pings: UnboundedReceiver<()>,
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// A GOAWAY frame, which announces that streams after `last` are not processed.
fn goaway(last: u32) -> Vec<u8> {
    frame(GOAWAY, 0, 0, &[last.to_be_bytes(), [0; 4]].concat())
}

impl Http2 {
    fn start(response: fn(RequestId) -> Vec<u8>) -> Http2 {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let base = format!("http://{}", listener.local_addr().unwrap());
        let asked = Arc::<Mutex<Vec<RequestId>>>::default();
        let (report_ping, pings) = unbounded_channel();
        let noted = Arc::clone(&asked);
        thread::spawn(move || {
            for (number, stream) in listener.incoming().flatten().enumerate() {
                let noted = Arc::clone(&noted);
                let report_ping = report_ping.clone();
                thread::spawn(move || serve(stream, number, &noted, response, &report_ping));
            }
        });
        Http2 { base, asked, pings }
    }

    fn asked(&self) -> Vec<RequestId> {
        self.asked.lock().unwrap().clone()
    }
}

/// Serves one connection until the client disconnects.
fn serve(
    mut stream: TcpStream,
    number: usize,
    asked: &Mutex<Vec<RequestId>>,
    response: fn(RequestId) -> Vec<u8>,
    pings: &UnboundedSender<()>,
) -> std::io::Result<()> {
    stream.read_exact(&mut [0; b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".len()])?;
    stream.write_all(&frame(SETTINGS, 0, 0, &[]))?;
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head)?;
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
        let mut payload = vec![0; usize::try_from(length).unwrap()];
        stream.read_exact(&mut payload)?;
        let id = u32::from_be_bytes([head[5], head[6], head[7], head[8]]);
        match (head[3], head[4] & ACK == ACK) {
            (SETTINGS, false) => stream.write_all(&frame(SETTINGS, ACK, 0, &[]))?,
            (PING, false) => stream.write_all(&frame(PING, ACK, 0, &payload))?,
            (PING, true) => drop(pings.send(())),
            (HEADERS, _) => {
                asked.lock().unwrap().push((number, id));
                stream.write_all(&response((number, id)))?;
            }
            _ => {}
        }
    }
}

#[tokio::test]
async fn a_request_after_a_goaway_takes_a_new_connection_and_the_one_in_flight_is_not_sent_again() {
    // The first connection shuts down with a request still in flight, as it does during an API server's
    // graceful shutdown. The third request receives no response, and no further request may follow it.
    let mut leaving = Http2::start(|asked| match asked {
        (0, 5) => [goaway(5), frame(PING, 0, 0, &[0; 8])].concat(),
        (_, id) => frame(HEADERS, END_FLAGS, id, OK),
    });
    let client = Arc::new(server(&leaving.base));
    let ask = || {
        let client = Arc::clone(&client);
        async move { client.call(Conn::Reused, Call::delete("/"), SOON).await.map(drop) }
    };
    assert_eq!(tokio::join!(ask(), ask()), (Ok(()), Ok(())), "overlapping requests share a connection");
    let unanswered = tokio::spawn(ask());
    leaving.pings.recv().await.expect("the client received the GOAWAY");
    assert_eq!(ask().await, Ok(()), "the next attempt has a connection of its own");
    unanswered.abort();
    assert_eq!(leaving.asked(), [(0, 1), (0, 3), (0, 5), (1, 1)]);
}

#[tokio::test]
async fn a_request_that_the_server_has_not_processed_is_sent_once_more_and_counted() {
    let rejects = Http2::start(|asked| match asked {
        (0, id) => frame(RST_STREAM, 0, id, &REFUSED_STREAM),
        (_, id) => frame(HEADERS, END_FLAGS, id, OK),
    });
    let discards = Http2::start(|asked| match asked {
        (0, _) => goaway(0),
        (_, id) => frame(HEADERS, END_FLAGS, id, OK),
    });
    for http2 in [rejects, discards] {
        let client = server(&http2.base);
        let ask = async || noting_resends(client.call(Conn::Reused, Call::get("/"), SOON)).await;
        assert!(matches!(ask().await, (Ok(_), true)));
        assert!(matches!(ask().await, (Ok(_), false)));
        assert_eq!(http2.asked(), [(0, 1), (1, 1), (1, 3)]);
    }
}

#[tokio::test]
async fn a_server_that_processes_nothing_fails_the_attempt() {
    let discards = Http2::start(|_| goaway(0));
    let failure = server(&discards.base).call(Conn::Reused, Call::get("/"), SOON).await.unwrap_err();
    assert_eq!(failure.class, FailureClass::Reset, "{failure}");
    assert_eq!(discards.asked(), [(0, 1), (1, 1)]);
}

#[tokio::test]
async fn a_stream_that_the_server_may_have_processed_is_not_requested_again() {
    let internal_error = Http2::start(|(_, id)| frame(RST_STREAM, 0, id, &[0, 0, 0, 2]));
    let failure = server(&internal_error.base).call(Conn::Reused, Call::get("/"), SOON).await.unwrap_err();
    assert_eq!(failure.class, FailureClass::Reset, "{failure}");
    assert_eq!(internal_error.asked(), [(0, 1)]);
}

#[tokio::test]
async fn a_new_connection_that_is_closed_is_not_replaced() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = server(&format!("http://{}", listener.local_addr().unwrap()));
    let (opened, count) = mpsc::channel();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = opened.send(());
            drop(stream.read(&mut [0; 1024]));
        }
    });
    for _ in 0..2 {
        let failure = client.call(Conn::New, Call::get("/"), SOON).await.unwrap_err();
        assert_eq!(failure.class, FailureClass::Reset, "{failure}");
        assert_eq!(count.try_iter().count(), 1, "one attempt, one connection");
    }
}

/// An HTTP/1.1 server that sends one response on its first connection, and closes that connection when the
/// test tells it to.
struct Closing {
    address: SocketAddr,
    close: mpsc::Sender<()>,
    closed: mpsc::Receiver<()>,
    /// Receives a byte just before the server closes the HTTP connection.
    signal: tokio::net::TcpStream,
    requests: mpsc::Receiver<()>,
}

impl Closing {
    async fn start() -> Closing {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let ((close, close_requests), (report_closed, closed), (arrived, requests)) =
            (mpsc::channel(), mpsc::channel(), mpsc::channel());
        let signal = tokio::net::TcpStream::connect(address).await.unwrap();
        thread::spawn(move || {
            let (mut signal, _) = listener.accept().unwrap();
            for (number, mut stream) in listener.incoming().flatten().enumerate() {
                if stream.read(&mut [0; 1024]).unwrap_or_default() > 0 {
                    let _ = arrived.send(());
                }
                drop(stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok"));
                if number == 0 {
                    close_requests.recv().unwrap();
                    signal.write_all(b"x").unwrap();
                    drop(stream);
                    report_closed.send(()).unwrap();
                }
            }
        });
        Closing { address, close, closed, signal, requests }
    }
}

/// The client's runtime has one thread, which is blocked while the server closes the connection. It then sees both
/// events at once, and the test continues first: so the request is in flight when the pool learns that its connection
/// is closed.
#[tokio::test]
async fn a_request_on_a_kept_http1_connection_that_is_closed_is_not_sent_again() {
    let mut closing = Closing::start().await;
    let client = Http1Client::persistent(trust(Vec::new()).unwrap(), None);
    let base = parse_base(&format!("http://{}", closing.address)).unwrap();
    let ask = || async {
        let response = client.send(Call::get("/").request(&base, "test")?).await?;
        read(successful(response).await?).await
    };
    assert_eq!(ask().await.unwrap(), "ok");
    closing.close.send(()).unwrap();
    closing.closed.recv().unwrap();
    closing.signal.read_u8().await.unwrap();
    assert_eq!(ask().await.unwrap_err().class, FailureClass::Reset);
    assert_eq!(closing.requests.try_iter().count(), 1, "only the first attempt reached the server");
    assert_eq!(ask().await.unwrap(), "ok", "the next attempt has a connection of its own");
}

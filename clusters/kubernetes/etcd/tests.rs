//! Runs the same tests against both etcd clients. The mock member uses the messages in `declared.rs`, so the
//! tests of the etcd-client crate verify their field numbers.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    net::{SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

use http_body_util::{BodyExt, Full};
use hyper::{
    HeaderMap, Request, Response,
    body::{Bytes, Incoming},
    server::conn::http2,
    service::service_fn,
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use recoup_model::cluster::observation::{FailureClass, Observed};

use super::{
    Member,
    client::Client,
    declared::{
        Alarm, AlarmResponse, DeclaredClient, DeleteRangeRequest, MemberEntry, MemberListResponse, Pair,
        PutRequest, PutResponse, RangeRequest, RangeResponse, ResponseHeader, StatusResponse,
    },
    list_members, observed,
};
use crate::kubernetes::client::tls::trust;

const LIMIT: Duration = Duration::from_secs(20);
const NODE_LEASE: &[u8] = b"/registry/leases/kube-node-lease/w";

type Store = BTreeMap<Vec<u8>, Vec<u8>>;

/// Returns the response to a call, or a gRPC status code. A page has at most two key-value pairs.
fn respond(store: &mut Store, method: &str, request: &[u8]) -> Result<Vec<u8>, u8> {
    let header = Some(ResponseHeader { member: 0xa1, revision: 41 });
    Ok(match method {
        "/etcdserverpb.Maintenance/Status" => {
            StatusResponse { header, version: "3.6.1".into(), leader: 0xb2, term: 3, applied: 9 }
                .encode_to_vec()
        }
        "/etcdserverpb.Maintenance/Alarm" if request.is_empty() => {
            AlarmResponse { alarms: [1, 2, 1].map(|kind| Alarm { kind }).into() }.encode_to_vec()
        }
        "/etcdserverpb.Cluster/MemberList" => {
            let peer_urls = vec!["peer".into()];
            let client_urls = vec!["client".into()];
            let member = MemberEntry { id: 0xa1, name: "cp".into(), peer_urls, client_urls, learner: true };
            MemberListResponse { members: vec![member] }.encode_to_vec()
        }
        "/etcdserverpb.KV/Put" => match PutRequest::decode(request).unwrap() {
            PutRequest { value, .. } if value == b"8" => return Err(8),
            PutRequest { value, .. } if value == b"14" => return Err(14),
            PutRequest { key, value } => {
                store.insert(key, value);
                PutResponse { header }.encode_to_vec()
            }
        },
        "/etcdserverpb.KV/Range" => {
            let RangeRequest { from, to, limit, without_values } = RangeRequest::decode(request).unwrap();
            assert_eq!((without_values, limit), if to.is_empty() { (true, 0) } else { (false, 5000) });
            let found = store.iter().filter(|(key, _)| **key == from || (&from..&to).contains(key));
            let mut found =
                found.map(|(key, value)| Pair { key: key.clone(), revision: 7, value: value.clone() });
            RangeResponse { pairs: found.by_ref().take(2).collect(), more: found.next().is_some() }
                .encode_to_vec()
        }
        "/etcdserverpb.KV/DeleteRange" => {
            let DeleteRangeRequest { from, to } = DeleteRangeRequest::decode(request).unwrap();
            store.retain(|key, _| !(&from..&to).contains(&key));
            Vec::new()
        }
        _ => return Err(12),
    })
}

/// Starts a member that serves one connection.
async fn serve(store: Arc<Mutex<Store>>) -> SocketAddr {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let service = service_fn(move |request: Request<Incoming>| {
        let store = Arc::clone(&store);
        async move {
            let method = request.uri().path().to_owned();
            let framed = request.collect().await.unwrap().to_bytes();
            let (body, status) = match respond(&mut store.lock().unwrap(), &method, &framed[5..]) {
                Ok(body) => {
                    ([&[0][..], &u32::try_from(body.len()).unwrap().to_be_bytes(), &body].concat(), 0)
                }
                Err(status) => (Vec::new(), u16::from(status)),
            };
            let mut trailers = HeaderMap::new();
            trailers.insert("grpc-status", status.into());
            let body = Full::new(Bytes::from(body)).with_trailers(async { Some(Ok(trailers)) });
            Ok::<_, Infallible>(Response::new(body))
        }
    });
    tokio::spawn(async move {
        let stream = TokioIo::new(listener.accept().await.unwrap().0);
        http2::Builder::new(TokioExecutor::new()).serve_connection(stream, service).await
    });
    address
}

async fn member<C: Client>(address: SocketAddr) -> Member<C> {
    Member::new("cp", format!("http://{address}"), trust(Vec::new()).unwrap(), None).await.unwrap()
}

async fn check_calls<C: Client>() {
    let store = Arc::new(Mutex::new(Store::from([(NODE_LEASE.to_vec(), Vec::new())])));
    let members = [member::<C>(serve(Arc::clone(&store)).await).await];
    let [member] = &members;
    let status = member.status(LIMIT).await.unwrap();
    assert_eq!(status.version(), "3.6.1");
    let expected = Observed::Member { id: "a1".into(), leader: Some("b2".into()), term: 3, applied: 9 };
    assert_eq!(observed(&status), expected);
    assert_eq!(member.alarms(LIMIT).await.unwrap(), ["CORRUPT", "NOSPACE"]);
    let listed = list_members(&members).await.unwrap().remove(0);
    assert_eq!((&*listed.id, &*listed.name, listed.learner), ("a1", "cp", true));
    assert_eq!([listed.peer_urls, listed.client_urls], [["peer"], ["client"]]);
    assert_eq!(member.node_lease("w", LIMIT).await.unwrap(), 7);
    assert_eq!(member.node_lease("x", LIMIT).await.unwrap_err().class, FailureClass::Rejected);
    for number in 0..5 {
        assert_eq!(member.put(number, LIMIT).await.unwrap(), Some(41));
    }
    assert_eq!(member.put(8, LIMIT).await.unwrap_err().class, FailureClass::Rejected);
    assert_eq!(member.put(14, LIMIT).await.unwrap_err().class, FailureClass::Unavailable);
    let found = member.read_back(LIMIT).await.unwrap();
    assert_eq!(Vec::from_iter(found["etcd/put/cp"].values().copied()), [0, 1, 2, 3, 4]);
    member.clear(LIMIT).await.unwrap();
    assert_eq!(Vec::from_iter(store.lock().unwrap().keys()), [NODE_LEASE]);
}

/// Returns how a put fails if the server passes every connection to `each`.
async fn fail<C: Client>(each: fn(TcpStream)) -> FailureClass {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let member = member::<C>(listener.local_addr().unwrap()).await;
    thread::spawn(move || listener.incoming().flatten().for_each(each));
    member.put(0, Duration::from_secs(1)).await.unwrap_err().class
}

async fn check_failures<C: Client>() {
    let nobody = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let down = member::<C>(nobody).await;
    for number in 0..3 {
        let failure = down.put(number, Duration::from_secs(2)).await.unwrap_err();
        assert_eq!(failure.class, FailureClass::Refused, "{failure}");
    }
    assert_eq!(fail::<C>(std::mem::forget).await, FailureClass::Timeout);
    assert_eq!(fail::<C>(drop).await, FailureClass::Reset);
}

#[tokio::test]
async fn the_declared_client_makes_every_call() {
    check_calls::<DeclaredClient>().await;
}

#[tokio::test]
async fn the_declared_client_classifies_failures() {
    check_failures::<DeclaredClient>().await;
}

#[cfg(feature = "etcd-client")]
#[tokio::test]
async fn the_generated_client_makes_every_call() {
    check_calls::<super::generated::GeneratedClient>().await;
}

#[cfg(feature = "etcd-client")]
#[tokio::test]
async fn the_generated_client_classifies_failures() {
    check_failures::<super::generated::GeneratedClient>().await;
}

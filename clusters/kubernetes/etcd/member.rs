//! Requests to one etcd member, with timeouts and reconnects.

use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use futures::future::join_all;
use recoup_model::cluster::{
    membership::{DataHash, ListedMember},
    observation::{Failure, FailureClass, Observation, Observed},
};
use rustls::ClientConfig;
use tokio::{net::TcpStream, time::timeout};
use tonic::transport::{Certificate, ClientTlsConfig, Identity};

use super::{
    DefaultClient,
    client::{Client, Page, Status},
};
use crate::{
    ClusterError, ReadBack,
    error::while_doing,
    kubernetes::{
        client::{
            failure::{observer, timed_out},
            tls::client_tls,
        },
        host::API_SERVER_MANIFEST,
    },
};

/// etcd's client port in a kubeadm cluster.
const PORT: u16 = 2379;
/// The prefix of all keys that recoup writes.
const PREFIX: &str = "/recoup/";
/// The prefix of the keys that the `etcd/put` streams write.
const PUTS: &str = "/recoup/put/";
/// Key-value pairs per page. gRPC clients reject responses over 4 MiB; one of recoup's pairs takes about 100 bytes, or
/// 200 with the longest possible node name.
const PAGE: u16 = 5000;
/// After a timeout, a connection that is older than this is replaced. Otherwise, a handshake that hung while
/// packets were dropped would wait for TCP's back-off, and hide that the member has recovered.
const RECONNECT: Duration = Duration::from_secs(2);
/// Time limit for the member list, and for a connection to a listed member, which takes milliseconds on Docker's
/// network.
const LIST_LIMIT: Duration = Duration::from_secs(2);

/// A client for one etcd member.
pub struct Member<C = DefaultClient> {
    /// The name of the member's node.
    pub node: String,
    /// The member's client URL.
    pub url: String,
    /// The TLS configuration with the `healthcheck-client` certificate, for requests other than gRPC.
    pub tls: ClientConfig,
    /// The key prefix of the node Leases.
    node_leases: String,
    /// The TLS configuration with the `healthcheck-client` certificate, for gRPC.
    grpc_tls: Option<ClientTlsConfig>,
    /// The current connection, and when it was made.
    client: Mutex<(C, Instant)>,
}

/// Converts a member's status into the form in which it is recorded.
pub fn observed(status: &Status) -> Observed {
    Observed::Member {
        id: format!("{:x}", status.member),
        leader: (status.leader != 0).then(|| format!("{:x}", status.leader)),
        term: status.term,
        applied: status.applied,
    }
}

impl Member {
    /// Creates a client for the member on `node`, which authenticates with the node's `healthcheck-client`
    /// certificate and connects on its first call. `read` reads a file on the node.
    pub async fn open<F: Future<Output = Result<Vec<u8>, ClusterError>>>(
        node: &str,
        address: IpAddr,
        read: impl Fn(String) -> F,
    ) -> Result<Member, ClusterError> {
        let file = |name: &str| read(format!("/etc/kubernetes/pki/etcd/{name}"));
        let (authority, certificate, key) = futures::try_join!(
            file("ca.crt"),
            file("healthcheck-client.crt"),
            file("healthcheck-client.key")
        )?;
        let tls = client_tls(&authority, &certificate, &key)?;
        let grpc_tls = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(authority))
            .identity(Identity::from_pem(certificate, key))
            .domain_name(address.to_string());
        let url = format!("https://{}", SocketAddr::new(address, PORT));
        let member = Member::new(node, url, tls, Some(grpc_tls)).await;
        let member = member.map_err(while_doing(format!("create a client for the etcd member on {node}")))?;
        // The manifest may be missing if a killed run moved it away.
        let manifest = read(API_SERVER_MANIFEST.to_owned()).await.unwrap_or_default();
        Ok(Member { node_leases: find_node_leases(&String::from_utf8_lossy(&manifest)), ..member })
    }
}

impl<C: Client> Member<C> {
    pub(super) async fn new(
        node: &str,
        url: String,
        tls: ClientConfig,
        grpc_tls: Option<ClientTlsConfig>,
    ) -> Result<Self, Failure> {
        let client = C::new(&url, grpc_tls.clone()).await?;
        let client = Mutex::new((client, Instant::now()));
        Ok(Member { node: node.to_owned(), url, tls, node_leases: find_node_leases(""), grpc_tls, client })
    }

    fn client(&self) -> C {
        self.client.lock().unwrap_or_else(PoisonError::into_inner).0.clone()
    }

    /// Waits for a call. After a timeout, replaces the connection unless it was opened recently.
    async fn within<T>(
        &self,
        limit: Duration,
        call: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        if let Ok(response) = timeout(limit, call).await {
            return response;
        }
        let old = self.client.lock().unwrap_or_else(PoisonError::into_inner).1.elapsed() > RECONNECT;
        if old && let Ok(client) = C::new(&self.url, self.grpc_tls.clone()).await {
            *self.client.lock().unwrap_or_else(PoisonError::into_inner) = (client, Instant::now());
        }
        Err(timed_out(limit))
    }

    pub async fn status(&self, limit: Duration) -> Result<Status, Failure> {
        self.within(limit, self.client().status()).await
    }

    /// Lists the alarms of all members, with the names that `etcdctl alarm list` prints.
    pub async fn alarms(&self, limit: Duration) -> Result<Vec<String>, Failure> {
        let names = self.within(limit, self.client().alarms()).await?;
        Ok(BTreeSet::from_iter(names).into_iter().collect())
    }

    /// Returns the hash of the member's data up to `revision`, where 0 means the latest revision.
    pub async fn hash(&self, revision: i64, limit: Duration) -> Result<DataHash, Failure> {
        self.within(limit, self.client().hash(revision)).await
    }

    /// Writes `number` to the key `/recoup/put/NODE/NUMBER`, and returns the new revision.
    pub async fn put(&self, number: u64, limit: Duration) -> Result<Option<u64>, Failure> {
        let key = format!("{PUTS}{}/{number}", self.node);
        let revision = self.within(limit, self.client().put(key.into(), number.to_string().into())).await?;
        Ok(revision.and_then(|revision| u64::try_from(revision).ok()))
    }

    /// Returns the revision at which the Lease of `node` was last written. The read is linearizable, because
    /// a stale read from a lagging member would suggest that a healthy kubelet has stopped renewing.
    pub async fn node_lease(&self, node: &str, limit: Duration) -> Result<u64, Failure> {
        let key = format!("{}{node}", self.node_leases);
        let revision = self.within(limit, self.client().revision_of(key.clone().into())).await?;
        let missing =
            || Failure::new(FailureClass::Rejected, format!("the key {key} does not exist in etcd"));
        let revision = revision.ok_or_else(missing)?;
        u64::try_from(revision).map_err(|_| Failure::new(FailureClass::Malformed, revision))
    }

    /// Reads back the keys of all `etcd/put` streams with linearizable reads through this member. `limit` is
    /// the timeout for each page.
    pub async fn read_back(&self, limit: Duration) -> Result<ReadBack, Failure> {
        read_pages(|from, to| self.page(from, to, limit)).await
    }

    /// Deletes the keys of earlier experiments, one page at a time. A single deletion of all keys of a long
    /// run would block the member. `limit` is the timeout for reading a page, and again for deleting it.
    pub async fn clear(&self, limit: Duration) -> Result<(), Failure> {
        loop {
            let page = self.page(PREFIX.into(), end_of(PREFIX), limit).await?;
            let Some((last, _)) = page.pairs.last() else { return Ok(()) };
            self.within(limit, self.client().delete(PREFIX.into(), after(last))).await?;
            if !page.more {
                return Ok(());
            }
        }
    }

    /// Reads the first [`PAGE`] key-value pairs in `from..to`.
    async fn page(&self, from: Vec<u8>, to: Vec<u8>, limit: Duration) -> Result<Page, Failure> {
        self.within(limit, self.client().range(from, to, i64::from(PAGE))).await
    }
}

/// The key prefix of the nodes' Leases, according to the API server's manifest.
fn find_node_leases(manifest: &str) -> String {
    let prefix = manifest.lines().find_map(|line| Some(line.split_once("--etcd-prefix=")?.1));
    let prefix = prefix.unwrap_or("/registry").trim_matches(['"', '\'', ' ', '/']);
    format!("/{prefix}/leases/kube-node-lease/")
}

/// The smallest key greater than `key`.
fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Returns the exclusive end of the range of keys that start with `prefix`. The prefix must end with `/`.
fn end_of(prefix: &str) -> Vec<u8> {
    format!("{}0", prefix.trim_end_matches('/')).into_bytes()
}

/// Reads all puts, page by page: `read` returns the first pairs between two keys.
async fn read_pages<F: Future<Output = Result<Page, Failure>>>(
    read: impl Fn(Vec<u8>, Vec<u8>) -> F,
) -> Result<ReadBack, Failure> {
    let mut found = ReadBack::new();
    let mut from = PUTS.as_bytes().to_vec();
    loop {
        let page = read(from, end_of(PUTS)).await?;
        for (key, value) in &page.pairs {
            let key = String::from_utf8_lossy(key);
            let value = String::from_utf8_lossy(value);
            let stream = key.strip_prefix(PUTS).and_then(|rest| rest.rsplit_once('/'));
            let put =
                stream.and_then(|(member, slot)| Some((member, slot.parse().ok()?, value.parse().ok()?)));
            let Some((member, slot, number)) = put else {
                return Err(Failure::new(
                    FailureClass::Malformed,
                    format!("the key {key} has the unexpected value {value}"),
                ));
            };
            let stream = Observation::EtcdPut { member: member.to_owned() }.stream();
            found.entry(stream).or_default().insert(slot, number);
        }
        match page.pairs.last() {
            Some((last, _)) if page.more => from = after(last),
            _ => return Ok(found),
        }
    }
}

/// Reads etcd's member list from the first member that responds, and checks whether each listed member
/// accepts connections.
pub async fn list_members<C: Client>(members: &[Member<C>]) -> Result<Vec<ListedMember>, Failure> {
    let mut last = observer("the cluster has no etcd member");
    for member in members {
        match member.within(LIST_LIMIT, member.client().members()).await {
            Ok(listed) => return Ok(join_all(listed.into_iter().map(check_member)).await),
            Err(failure) => last = failure,
        }
    }
    Err(last)
}

async fn check_member(member: ListedMember) -> ListedMember {
    ListedMember { reachable: accepts_any(&member.client_urls).await, ..member }
}

/// Whether any of `urls` accepts a connection. Returns `None` if `urls` is empty, which means that the member
/// has never started.
async fn accepts_any(urls: &[String]) -> Option<bool> {
    let addresses = urls.iter().filter_map(|url| url.split_once("://")?.1.split('/').next());
    let tried = join_all(addresses.map(|address| timeout(LIST_LIMIT, TcpStream::connect(address)))).await;
    (!tried.is_empty()).then(|| tried.iter().any(|connected| matches!(connected, Ok(Ok(_)))))
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, collections::BTreeMap, net::TcpListener};

    use super::*;

    /// With the wrong prefix, every node Lease would be reported as missing.
    #[test]
    fn node_leases_are_found_below_the_prefix_of_the_api_server() {
        let found =
            |flag: &str| find_node_leases(&format!("    - kube-apiserver\n    - {flag}\n    image: x\n"));
        assert_eq!(found("--etcd-prefix=/cluster-a"), "/cluster-a/leases/kube-node-lease/");
        assert_eq!(found("\"--etcd-prefix=k8s.example/\""), "/k8s.example/leases/kube-node-lease/");
        assert_eq!(found("--etcd-servers=x"), "/registry/leases/kube-node-lease/");
    }

    #[tokio::test]
    async fn an_hour_of_puts_is_read_back_in_pages_that_a_client_accepts() {
        const LIMIT: usize = 4 << 20;
        // The longest name that a node may have, and a neighbour of the prefix on either side.
        let members = ["a".repeat(63), "b".repeat(63), "c".repeat(63)];
        let puts =
            members.iter().flat_map(|member| (0..36_000).map(move |n| (format!("{PUTS}{member}/{n}"), n)));
        let mut stored: BTreeMap<Vec<u8>, Vec<u8>> =
            puts.map(|(key, number)| (key.into(), number.to_string().into())).collect();
        stored.insert(b"/recoup/pus/x".to_vec(), b"not ours".to_vec());
        stored.insert(b"/recoup/put0".to_vec(), b"not ours".to_vec());
        // A protobuf message has about 50 bytes in addition to key and value: revisions, tags, lengths.
        let size = |pairs: &[(Vec<u8>, Vec<u8>)]| {
            pairs.iter().map(|(key, value)| key.len() + value.len() + 50).sum::<usize>()
        };
        let pages = Cell::new(0);
        let read = |from: Vec<u8>, to: Vec<u8>| {
            let mut rest = stored.range(from..to).map(|(key, value)| (key.clone(), value.clone()));
            let pairs: Vec<_> = rest.by_ref().take(PAGE.into()).collect();
            pages.set(pages.get() + 1);
            assert!(size(&pairs) < LIMIT, "{} bytes in one response", size(&pairs));
            std::future::ready(Ok(Page { pairs, more: rest.next().is_some() }))
        };
        let found = read_pages(read).await.unwrap();
        assert_eq!((pages.get(), found.len()), (22, 3));
        for member in members {
            let slots = &found[&Observation::EtcdPut { member }.stream()];
            assert!(slots.len() == 36_000 && slots.iter().all(|(slot, value)| slot == value));
        }
    }

    #[tokio::test]
    async fn a_listed_member_is_reachable_if_one_of_its_addresses_accepts_a_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let open = format!("https://{}/", listener.local_addr().unwrap());
        let closed = format!("https://{}", TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap());
        assert_eq!(accepts_any(&[closed.clone(), open]).await, Some(true));
        assert_eq!(accepts_any(&[closed]).await, Some(false));
        assert_eq!(accepts_any(&[]).await, None);
    }
}

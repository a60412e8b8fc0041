//! An etcd client that uses tonic directly. The messages are declared here, with only the fields that recoup
//! uses, so the build needs no `protoc`. The field numbers come from
//! <https://github.com/etcd-io/etcd/blob/v3.6.8/api/etcdserverpb/rpc.proto>, and the tests compare them with
//! those of the etcd-client crate.

use async_trait::async_trait;
use hyper::http::uri::PathAndQuery;
use prost::Message;
use recoup_model::cluster::{
    membership::{DataHash, ListedMember},
    observation::Failure,
};
use tonic::{
    Request,
    client::Grpc,
    transport::{Channel, ClientTlsConfig, Endpoint},
};
use tonic_prost::ProstCodec;

use super::client::{CONNECT_LIMIT, Client, Page, Status, hashed_revision};
use crate::kubernetes::client::failure::{from_grpc, from_transport};

#[derive(Clone)]
pub struct DeclaredClient(Channel);

impl DeclaredClient {
    /// Makes a unary gRPC call. Use `()` for a message whose fields are all unused.
    async fn call<Q, A>(&self, method: &'static str, request: Q) -> Result<A, Failure>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        let mut grpc = Grpc::new(self.0.clone());
        grpc.ready().await.map_err(from_transport)?;
        let response =
            grpc.unary(Request::new(request), PathAndQuery::from_static(method), ProstCodec::default());
        Ok(response.await.map_err(from_grpc)?.into_inner())
    }

    async fn read(&self, keys: RangeRequest) -> Result<RangeResponse, Failure> {
        self.call("/etcdserverpb.KV/Range", keys).await
    }
}

#[async_trait]
impl Client for DeclaredClient {
    async fn new(url: &str, tls: Option<ClientTlsConfig>) -> Result<Self, Failure> {
        let mut endpoint = Endpoint::from_shared(url.to_owned()).map_err(from_transport)?;
        if let Some(tls) = tls {
            endpoint = endpoint.tls_config(tls).map_err(from_transport)?;
        }
        // The etcd-client crate also uses a balanced channel, so both clients connect and fail in the same
        // way.
        Ok(DeclaredClient(Channel::balance_list([endpoint.connect_timeout(CONNECT_LIMIT)].into_iter())))
    }

    async fn status(&self) -> Result<Status, Failure> {
        let StatusResponse { header, version, leader, term, applied } =
            self.call("/etcdserverpb.Maintenance/Status", ()).await?;
        Ok(Status { member: header.unwrap_or_default().member, leader, term, applied, version })
    }

    async fn alarms(&self) -> Result<Vec<String>, Failure> {
        // The default request lists all alarms.
        let AlarmResponse { alarms } = self.call("/etcdserverpb.Maintenance/Alarm", ()).await?;
        let name = |alarm: Alarm| match alarm.kind {
            1 => "NOSPACE",
            2 => "CORRUPT",
            _ => "NONE",
        };
        Ok(alarms.into_iter().map(name).map(str::to_owned).collect())
    }

    async fn members(&self) -> Result<Vec<ListedMember>, Failure> {
        let MemberListResponse { members } = self.call("/etcdserverpb.Cluster/MemberList", ()).await?;
        let listed = members.into_iter().map(|MemberEntry { id, name, peer_urls, client_urls, learner }| {
            ListedMember { id: format!("{id:x}"), name, peer_urls, client_urls, learner, reachable: None }
        });
        Ok(listed.collect())
    }

    async fn hash(&self, revision: i64) -> Result<DataHash, Failure> {
        let HashKvResponse { header, hash, compacted } =
            self.call("/etcdserverpb.Maintenance/HashKV", HashKvRequest { revision }).await?;
        Ok(DataHash {
            compacted,
            revision: hashed_revision(revision, header.map(|header| header.revision)),
            hash,
        })
    }

    async fn put(&self, key: Vec<u8>, value: Vec<u8>) -> Result<Option<i64>, Failure> {
        let PutResponse { header } = self.call("/etcdserverpb.KV/Put", PutRequest { key, value }).await?;
        Ok(header.map(|header| header.revision))
    }

    async fn revision_of(&self, key: Vec<u8>) -> Result<Option<i64>, Failure> {
        let response =
            self.read(RangeRequest { from: key, without_values: true, ..RangeRequest::default() }).await?;
        Ok(response.pairs.first().map(|pair| pair.revision))
    }

    async fn range(&self, from: Vec<u8>, to: Vec<u8>, limit: i64) -> Result<Page, Failure> {
        let RangeResponse { pairs, more } =
            self.read(RangeRequest { from, to, limit, without_values: false }).await?;
        Ok(Page { pairs: pairs.into_iter().map(|pair| (pair.key, pair.value)).collect(), more })
    }

    async fn delete(&self, from: Vec<u8>, to: Vec<u8>) -> Result<(), Failure> {
        self.call("/etcdserverpb.KV/DeleteRange", DeleteRangeRequest { from, to }).await
    }
}

/// etcd's `ResponseHeader`.
#[derive(Clone, Message)]
pub(super) struct ResponseHeader {
    #[prost(uint64, tag = 2)]
    pub member: u64,
    #[prost(int64, tag = 3)]
    pub revision: i64,
}

/// `StatusResponse`.
#[derive(Clone, Message)]
pub(super) struct StatusResponse {
    #[prost(message, optional, tag = 1)]
    pub header: Option<ResponseHeader>,
    #[prost(string, tag = 2)]
    pub version: String,
    #[prost(uint64, tag = 4)]
    pub leader: u64,
    #[prost(uint64, tag = 6)]
    pub term: u64,
    #[prost(uint64, tag = 7)]
    pub applied: u64,
}

/// `AlarmResponse`.
#[derive(Clone, Message)]
pub(super) struct AlarmResponse {
    #[prost(message, repeated, tag = 2)]
    pub alarms: Vec<Alarm>,
}

/// `AlarmMember`.
#[derive(Clone, Message)]
pub(super) struct Alarm {
    #[prost(int32, tag = 2)]
    pub kind: i32,
}

/// `MemberListResponse`.
#[derive(Clone, Message)]
pub(super) struct MemberListResponse {
    #[prost(message, repeated, tag = 2)]
    pub members: Vec<MemberEntry>,
}

/// `Member`.
#[derive(Clone, Message)]
pub(super) struct MemberEntry {
    #[prost(uint64, tag = 1)]
    pub id: u64,
    #[prost(string, tag = 2)]
    pub name: String,
    #[prost(string, repeated, tag = 3)]
    pub peer_urls: Vec<String>,
    #[prost(string, repeated, tag = 4)]
    pub client_urls: Vec<String>,
    #[prost(bool, tag = 5)]
    pub learner: bool,
}

/// `HashKVRequest`.
#[derive(Clone, Message)]
pub(super) struct HashKvRequest {
    #[prost(int64, tag = 1)]
    pub revision: i64,
}

/// `HashKVResponse`.
#[derive(Clone, Message)]
pub(super) struct HashKvResponse {
    #[prost(message, optional, tag = 1)]
    pub header: Option<ResponseHeader>,
    #[prost(uint32, tag = 2)]
    pub hash: u32,
    #[prost(int64, tag = 3)]
    pub compacted: i64,
}

/// `PutRequest`.
#[derive(Clone, Message)]
pub(super) struct PutRequest {
    #[prost(bytes = "vec", tag = 1)]
    pub key: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    pub value: Vec<u8>,
}

/// `PutResponse`.
#[derive(Clone, Message)]
pub(super) struct PutResponse {
    #[prost(message, optional, tag = 1)]
    pub header: Option<ResponseHeader>,
}

/// `RangeRequest`.
#[derive(Clone, Message)]
pub(super) struct RangeRequest {
    #[prost(bytes = "vec", tag = 1)]
    pub from: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    pub to: Vec<u8>,
    #[prost(int64, tag = 3)]
    pub limit: i64,
    #[prost(bool, tag = 8)]
    pub without_values: bool,
}

/// `RangeResponse`.
#[derive(Clone, Message)]
pub(super) struct RangeResponse {
    #[prost(message, repeated, tag = 2)]
    pub pairs: Vec<Pair>,
    #[prost(bool, tag = 3)]
    pub more: bool,
}

/// `KeyValue`, with the revision of its last change.
#[derive(Clone, Message)]
pub(super) struct Pair {
    #[prost(bytes = "vec", tag = 1)]
    pub key: Vec<u8>,
    #[prost(int64, tag = 3)]
    pub revision: i64,
    #[prost(bytes = "vec", tag = 5)]
    pub value: Vec<u8>,
}

/// `DeleteRangeRequest`.
#[derive(Clone, Message)]
pub(super) struct DeleteRangeRequest {
    #[prost(bytes = "vec", tag = 1)]
    pub from: Vec<u8>,
    #[prost(bytes = "vec", tag = 2)]
    pub to: Vec<u8>,
}

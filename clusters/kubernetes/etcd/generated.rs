//! An etcd client based on the etcd-client crate, which generates its messages with `protoc`.

use async_trait::async_trait;
use etcd_client::{
    AlarmAction, AlarmType, ConnectOptions, DeleteOptions, Error, GetOptions, KeyValue, ResponseHeader,
};
use recoup_model::cluster::{
    membership::{DataHash, ListedMember},
    observation::Failure,
};
use tonic::transport::ClientTlsConfig;

use super::client::{CONNECT_LIMIT, Client, Page, Status, hashed_revision};
use crate::kubernetes::client::failure::{from_grpc, from_transport, observer};

#[derive(Clone)]
pub struct GeneratedClient(etcd_client::Client);

#[async_trait]
impl Client for GeneratedClient {
    async fn new(url: &str, tls: Option<ClientTlsConfig>) -> Result<Self, Failure> {
        let mut options = ConnectOptions::new().with_connect_timeout(CONNECT_LIMIT);
        if let Some(tls) = tls {
            options = options.with_tls(tls);
        }
        etcd_client::Client::connect([url], Some(options)).await.map(GeneratedClient).map_err(failure)
    }

    async fn status(&self) -> Result<Status, Failure> {
        let response = self.0.maintenance_client().status().await.map_err(failure)?;
        Ok(Status {
            member: response.header().map(ResponseHeader::member_id).unwrap_or_default(),
            leader: response.leader(),
            term: response.raft_term(),
            applied: response.raft_applied_index(),
            version: response.version().to_owned(),
        })
    }

    async fn alarms(&self) -> Result<Vec<String>, Failure> {
        let response = self.0.maintenance_client().alarm(AlarmAction::Get, AlarmType::None, None).await;
        let response = response.map_err(failure)?;
        Ok(response.alarms().iter().map(|one| one.alarm().as_str_name().to_owned()).collect())
    }

    async fn members(&self) -> Result<Vec<ListedMember>, Failure> {
        let response = self.0.cluster_client().member_list().await.map_err(failure)?;
        let listed = response.members().iter().map(|member| ListedMember {
            id: format!("{:x}", member.id()),
            name: member.name().to_owned(),
            peer_urls: member.peer_urls().to_vec(),
            client_urls: member.client_urls().to_vec(),
            learner: member.is_learner(),
            reachable: None,
        });
        Ok(listed.collect())
    }

    async fn hash(&self, revision: i64) -> Result<DataHash, Failure> {
        let response = self.0.maintenance_client().hash_kv(revision).await.map_err(failure)?;
        let revision = hashed_revision(revision, response.header().map(ResponseHeader::revision));
        Ok(DataHash { compacted: response.compact_version(), revision, hash: response.hash() })
    }

    async fn put(&self, key: Vec<u8>, value: Vec<u8>) -> Result<Option<i64>, Failure> {
        let response = self.0.kv_client().put(key, value, None).await.map_err(failure)?;
        Ok(response.header().map(ResponseHeader::revision))
    }

    async fn revision_of(&self, key: Vec<u8>) -> Result<Option<i64>, Failure> {
        let options = GetOptions::new().with_keys_only();
        let response = self.0.kv_client().get(key, Some(options)).await.map_err(failure)?;
        Ok(response.kvs().first().map(KeyValue::mod_revision))
    }

    async fn range(&self, from: Vec<u8>, to: Vec<u8>, limit: i64) -> Result<Page, Failure> {
        let options = GetOptions::new().with_range(to).with_limit(limit);
        let mut response = self.0.kv_client().get(from, Some(options)).await.map_err(failure)?;
        let more = response.more();
        Ok(Page { pairs: response.take_kvs().into_iter().map(KeyValue::into_key_value).collect(), more })
    }

    async fn delete(&self, from: Vec<u8>, to: Vec<u8>) -> Result<(), Failure> {
        let options = DeleteOptions::new().with_range(to);
        self.0.kv_client().delete(from, Some(options)).await.map(drop).map_err(failure)
    }
}

fn failure(error: Error) -> Failure {
    match error {
        Error::GRpcStatus(status) => from_grpc(status),
        Error::TransportError(error) => from_transport(error),
        Error::IoError(error) => from_transport(error),
        other => observer(other),
    }
}

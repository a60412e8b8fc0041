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
        let answer = self.0.maintenance_client().status().await.map_err(failure)?;
        Ok(Status {
            member: answer.header().map(ResponseHeader::member_id).unwrap_or_default(),
            leader: answer.leader(),
            term: answer.raft_term(),
            applied: answer.raft_applied_index(),
            version: answer.version().to_owned(),
        })
    }

    async fn alarms(&self) -> Result<Vec<String>, Failure> {
        let answer = self.0.maintenance_client().alarm(AlarmAction::Get, AlarmType::None, None).await;
        let answer = answer.map_err(failure)?;
        Ok(answer.alarms().iter().map(|one| one.alarm().as_str_name().to_owned()).collect())
    }

    async fn members(&self) -> Result<Vec<ListedMember>, Failure> {
        let answer = self.0.cluster_client().member_list().await.map_err(failure)?;
        let listed = answer.members().iter().map(|member| ListedMember {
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
        let answer = self.0.maintenance_client().hash_kv(revision).await.map_err(failure)?;
        let revision = hashed_revision(revision, answer.header().map(ResponseHeader::revision));
        Ok(DataHash { compacted: answer.compact_version(), revision, hash: answer.hash() })
    }

    async fn put(&self, key: Vec<u8>, value: Vec<u8>) -> Result<Option<i64>, Failure> {
        let answer = self.0.kv_client().put(key, value, None).await.map_err(failure)?;
        Ok(answer.header().map(ResponseHeader::revision))
    }

    async fn revision_of(&self, key: Vec<u8>) -> Result<Option<i64>, Failure> {
        let options = GetOptions::new().with_keys_only();
        let answer = self.0.kv_client().get(key, Some(options)).await.map_err(failure)?;
        Ok(answer.kvs().first().map(KeyValue::mod_revision))
    }

    async fn range(&self, from: Vec<u8>, to: Vec<u8>, limit: i64) -> Result<Page, Failure> {
        let options = GetOptions::new().with_range(to).with_limit(limit);
        let mut answer = self.0.kv_client().get(from, Some(options)).await.map_err(failure)?;
        let more = answer.more();
        Ok(Page { pairs: answer.take_kvs().into_iter().map(KeyValue::into_key_value).collect(), more })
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

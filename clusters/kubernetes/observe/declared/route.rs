//! Selects the address that a stream connects to, and tunnels the connection through a sender pod if necessary.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use recoup_model::{
    cluster::{
        observation::{Failure, FailureClass, Observed},
        topology::Node,
    },
    streams::Destination,
};
use tokio::{net::TcpStream, time::Instant};

use crate::kubernetes::{
    client::{
        api::Api,
        failure::{observer, unusable},
    },
    observe::{
        addresses::{Addresses, name_server},
        sender_client::SenderClient,
    },
};

/// The clients and the nodes that a route needs.
#[derive(Clone, Copy)]
pub(super) struct Network<'a> {
    pub api: &'a Arc<Api>,
    pub nodes: &'a [Node],
    pub sender_pods: &'a SenderClient,
}

enum Target {
    Fixed(String, u16),
    /// A Service or pods.
    Found(Addresses),
}

pub(super) struct Route {
    target: Target,
    sender_pods: SenderClient,
    /// The cluster's DNS, if nodes must look up the host.
    name_server: Option<SocketAddr>,
}

impl Route {
    /// Resolves the destination `to`. With `may_be_missing`, a Service need not exist yet.
    pub async fn open(
        to: &Destination,
        may_be_missing: bool,
        network: Network<'_>,
    ) -> Result<Route, Failure> {
        let api = network.api;
        let port = to.port.clone();
        let sender_pods = network.sender_pods.clone();
        let addresses = match (&to.service, &to.pods) {
            (Some(service), _) => {
                let outside = (!to.is_from_workers()).then(|| network.nodes.to_vec());
                Addresses::of_service(service, port, outside, may_be_missing, api).await?
            }
            (_, Some(pods)) => Addresses::of_pods(pods, port, api).await?,
            _ => {
                let (host, port) =
                    to.host_and_port().ok_or_else(|| unusable("the address must have the form HOST:PORT"))?;
                return Route::fixed(host, port, sender_pods).with_name_server(to, api).await;
            }
        };
        Ok(Route { target: Target::Found(addresses), sender_pods, name_server: None })
    }

    pub fn fixed(host: &str, port: u16, sender_pods: SenderClient) -> Route {
        Route { target: Target::Fixed(host.to_owned(), port), sender_pods, name_server: None }
    }

    /// Finds the cluster's DNS, if workers must look up the host.
    pub async fn with_name_server(mut self, to: &Destination, api: &Api) -> Result<Route, Failure> {
        if to.is_from_workers() && self.fixed_host().is_some_and(|host| host.parse::<IpAddr>().is_err()) {
            self.name_server = Some(name_server(&api.lb).await?);
        }
        Ok(self)
    }

    /// The configured host, or `None` if the destination is a Service or pods.
    pub fn fixed_host(&self) -> Option<&str> {
        match &self.target {
            Target::Fixed(host, _) => Some(host),
            Target::Found(_) => None,
        }
    }

    /// Selects the host and port for attempt `number`.
    pub fn pick(&self, number: u64) -> Result<(String, u16), Failure> {
        match &self.target {
            Target::Fixed(host, port) => Ok((host.clone(), *port)),
            Target::Found(addresses) => addresses.pick(number),
        }
    }

    /// Opens a TCP connection from a node. The sender pod itself reports a connection timeout.
    pub async fn tunnel(
        &self,
        sender_pod: IpAddr,
        (host, port): &(String, u16),
        deadline: Instant,
    ) -> Result<TcpStream, Failure> {
        let left = || deadline.saturating_duration_since(Instant::now());
        let ip = match self.name_server {
            Some(server) => self.sender_pods.look_up(sender_pod, server, host, left()).await?,
            None => host.parse().map_err(observer)?,
        };
        self.sender_pods.tunnel(sender_pod, SocketAddr::new(ip, *port), left()).await
    }

    /// Converts the result of an exchange into a sample. After a reset or a timeout, checks the sender pod,
    /// because a broken sender pod is an observer failure and not an outage.
    pub async fn conclude(
        &self,
        sender_pod: Option<IpAddr>,
        response: Result<(), Failure>,
    ) -> Result<Observed, Failure> {
        if let (Some(sender_pod), Err(Failure { class: FailureClass::Reset | FailureClass::Timeout, .. })) =
            (sender_pod, &response)
        {
            self.sender_pods.check_alive(sender_pod).await?;
        }
        response.map(|()| Observed::Answered)
    }
}

//! The default ports on a kubeadm control plane node. See
//! <https://github.com/kubernetes/kubernetes/blob/v1.36.2/cmd/kubeadm/app/constants/constants.go>.

/// The port of an API server.
pub const API_PORT: u16 = 6443;
/// The port on which an etcd member serves its clients.
pub const ETCD_CLIENT_PORT: u16 = 2379;
/// The port on which etcd members reach each other.
pub const ETCD_PEER_PORT: u16 = 2380;

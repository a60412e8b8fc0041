//! Caches the proxy's copies of client certificates.
//!
//! Each copy has its own lock, so that no client waits while another client's copy is signed. A leader that
//! waits for 10 s loses its Lease. See `RenewDeadline` in
//! <https://github.com/kubernetes/client-go/blob/v0.35.0/tools/leaderelection/leaderelection.go>.

use std::{collections::BTreeMap, sync::Arc};

use rustls::pki_types::CertificateDer;
use tokio::sync::Mutex;

use crate::ProxyError;

/// One copy. The mutex is held while the copy is being signed.
type Slot = Arc<Mutex<Option<CertificateDer<'static>>>>;

/// The copies, keyed by the client's original certificate.
#[derive(Default)]
pub(crate) struct Copies(Mutex<BTreeMap<Vec<u8>, Slot>>);

impl Copies {
    /// Returns the copy of a certificate. Awaits `sign` only if the copy is not cached.
    pub async fn of(
        &self,
        original: &[u8],
        sign: impl Future<Output = Result<CertificateDer<'static>, ProxyError>>,
    ) -> Result<CertificateDer<'static>, ProxyError> {
        let slot = Arc::clone(self.0.lock().await.entry(original.to_vec()).or_default());
        let mut slot = slot.lock().await;
        if let Some(copy) = &*slot {
            return Ok(copy.clone());
        }
        Ok(slot.insert(sign.await?).clone())
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_client_waits_only_for_its_own_copy_which_is_signed_once() {
        let copies = Copies::default();
        let copy = CertificateDer::from(vec![1]);
        let mut slow = Box::pin(copies.of(b"kubelet", pending()));
        assert!(slow.as_mut().now_or_never().is_none());
        let first = copies.of(b"scheduler", ready(Ok(copy.clone()))).now_or_never();
        let second = copies.of(b"scheduler", pending()).now_or_never();
        assert_eq!([first, second].map(|signed| signed?.ok()), [Some(copy.clone()), Some(copy)]);
    }
}

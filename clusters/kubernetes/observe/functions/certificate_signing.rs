//! Approves a CertificateSigningRequest, and waits until it is signed.

use super::prelude::*;
use crate::kubernetes::client::http::{Call, MERGE};

/// A request for a certificate of the user `recoup-probe`, in base64. Its private key was never stored, so nobody can
/// use the certificate.
const CERTIFICATE_REQUEST: &str = "\
LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIUk1Ia0NBUUF3RnpFVk1CTUdBMVVFQXd3TWNtVmpiM1Z3\
TFhCeWIySmxNRmt3RXdZSEtvWkl6ajBDQVFZSQpLb1pJemowREFRY0RRZ0FFUmtqcUg3U01MeVkzcEhBcVZtS2lBNzR6NFpL\
SU1Jd2hOYUlBNzRlV1g3UmRDN1BpCitzZ0owTUNkNUdFVktJd1VGSi9DSEJjSEpxWTdjcE1VaWJLUzNxQUFNQW9HQ0NxR1NN\
NDlCQU1DQTBnQU1FVUMKSVFDUjhGQzRQbDZqbHdveWQyMTA5YXBCM2VSOEx3aTlSSFcybVV5NmJheGJkd0lnS0RubGF2SEpX\
OWo4SlpuUApWRU1WMU1sMU9oSTRsLy9aN04yd3F3MWh2L0k9Ci0tLS0tRU5EIENFUlRJRklDQVRFIFJFUVVFU1QtLS0tLQo=";

pub struct CertificateSigning;

#[async_trait]
impl Probe for CertificateSigning {
    /// None, because approving certificates comes close to cluster-admin.
    fn permissions() -> &'static [Permission] {
        &[]
    }

    async fn open(_: &mut Opening<'_>) -> Result<Self, Unopened> {
        Ok(Self)
    }

    async fn attempt(&self, Tester { api, .. }: &Tester<'_>) -> Result<Observed, Failure> {
        let manifest = json!({
            "apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest",
            "spec": {
                "request": CERTIFICATE_REQUEST,
                "signerName": "kubernetes.io/kube-apiserver-client",
                "usages": ["client auth"],
                "expirationSeconds": 600,
            },
        });
        let collection = "/apis/certificates.k8s.io/v1/certificatesigningrequests";
        let created = api.retry_unless_denied(|| api.create_global(collection, manifest.clone())).await?;
        let approval = json!({"status": {"conditions": [{"type": "Approved", "status": "True", "reason": "RecoupProbe"}]}});
        let approve =
            || api.write(Call::patch(format!("{}/approval", created.path), MERGE, approval.to_string()));
        api.retry_unless_denied(approve).await?;
        api.retry(|| async {
            let is_signed: bool = api.read(&created.path).await?["status"]["certificate"].is_string();
            is_signed
                .then_some(())
                .ok_or_else(|| pending("an approved CertificateSigningRequest was not signed"))
        })
        .await?;
        Ok(Observed::Answered)
    }
}

//! A throwaway certificate authority for the nodes and clients of a run. Its key is never written,
//! so nothing more can be signed once the process has ended.

use std::sync::LazyLock;

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};

/// Signs certificates with a random P-256 key.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate and its private key, as PEM.
#[derive(Clone)]
pub struct Issued {
    /// The certificate.
    pub cert: String,
    /// The key, in PKCS #8.
    pub key: String,
}

impl Authority {
    /// The authority behind the `{tls.*}` of every plan that this process runs.
    pub fn shared() -> &'static Authority {
        static SHARED: LazyLock<Authority> = LazyLock::new(Authority::generate);
        &SHARED
    }

    /// A new authority. All have the same name, so that only the signature tells them apart.
    pub fn generate() -> Authority {
        let mut params = subject(Some("assize throwaway CA"));
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Authority(CertifiedIssuer::self_signed(params, new_key()).expect("the parameters are valid"))
    }

    /// The authority's certificate, as PEM.
    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// A certificate for servers and clients. `hosts` are addresses and ASCII host names; others are
    /// left out.
    pub fn issue(&self, common_name: Option<&str>, hosts: &[String]) -> Issued {
        let mut params = subject(common_name);
        let names = hosts.iter().filter_map(|host| CertificateParams::new([host.clone()]).ok());
        params.subject_alt_names = names.flat_map(|named| named.subject_alt_names).collect();
        self.sign(params)
    }

    /// A client certificate that expired in the year 2001.
    pub fn issue_expired(&self, common_name: Option<&str>) -> Issued {
        let mut params = subject(common_name);
        params.not_after = rcgen::date_time_ymd(2001, 1, 1);
        self.sign(params)
    }

    fn sign(&self, mut params: CertificateParams) -> Issued {
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let key = new_key();
        let cert = params.signed_by(&key, &self.0).expect("the parameters are valid");
        Issued { cert: cert.pem(), key: key.serialize_pem() }
    }
}

/// By default a certificate is valid from 1975 to 4096, which covers every virtual clock.
fn subject(common_name: Option<&str>) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, "assize");
    if let Some(name) = common_name {
        params.distinguished_name.push(DnType::CommonName, name);
    }
    params
}

fn new_key() -> KeyPair {
    KeyPair::generate().expect("the system has random numbers")
}

//! Container images as folders, for runs without an engine.
//!
//! - [`ImageCache`]: unpacks each image once, and keeps it by its digest.
//! - [`ImageArchive`]: what Docker, Podman or Buildah has saved. `reference` compares names.
//! - `layers`: applies a layer, which is not trusted. [`resolve_in_root`] keeps paths inside.

#![forbid(unsafe_code)]

mod archive;
mod cache;
mod compression;
mod layers;
mod reference;
#[cfg(test)]
mod tests;

pub use archive::ImageArchive;
pub use cache::{Image, ImageCache};
pub use layers::{UnpackedFiles, resolve_in_root};
pub use reference::ImageMatch;

/// What images call the processor of this machine.
pub const ARCHITECTURE: &str = match std::env::consts::ARCH.as_bytes() {
    b"x86_64" => "amd64",
    b"aarch64" => "arm64",
    _ => std::env::consts::ARCH,
};

/// Creates a folder and its missing parents with the mode that containers expect, whatever the umask.
///
/// # Errors
/// As `std::fs::create_dir_all`.
pub fn create_folders(path: &std::path::Path) -> std::io::Result<()> {
    let missing = Vec::from_iter(path.ancestors().take_while(|folder| !folder.exists()));
    std::fs::create_dir_all(path)?;
    missing.iter().try_for_each(|it| std::fs::set_permissions(it, std::os::unix::fs::PermissionsExt::from_mode(0o755)))
}

fn invalid(text: impl Into<String>) -> std::io::Error {
    std::io::Error::new(std::io::ErrorKind::InvalidData, text.into())
}

fn sha256(bytes: &[u8]) -> String {
    digest_text(ring::digest::digest(&ring::digest::SHA256, bytes))
}

fn digest_text(digest: ring::digest::Digest) -> String {
    digest.as_ref().iter().fold("sha256:".into(), |text, byte| text + &format!("{byte:02x}"))
}

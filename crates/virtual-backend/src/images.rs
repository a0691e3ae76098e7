//! Unpacks container images into folders, so that their programs can run without a container
//! engine.
//!
//! - [`ImageCache`]: unpacks each image once, and keeps it by its digest.
//! - [`ImageArchive`]: reads an archive that Docker, Podman or Buildah has saved. `reference`
//!   compares the names of images.
//! - `layers`: unpacks a layer without trusting its paths. [`resolve_in_root`] keeps them inside
//!   the image.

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
    format!("sha256:{}", hex::encode(digest))
}

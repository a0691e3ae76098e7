//! Container images: archives, and layers that try to leave their root.

use std::fs;

use tar::{Builder, EntryType, Header};
use virtual_backend::images::{ImageArchive, UnpackedFiles};

use crate::input::{Target, scratch, scratch_file, texts};

/// An archive, or the manifest of one.
pub const ARCHIVE: Target = (archive, || texts(&[r#"[{"Config":"c","RepoTags":["a:1"],"Layers":["l"]}]"#]));

/// Three bytes make an entry: its kind, its path, and the target of a link.
pub const LAYER: Target = (layer, || vec![vec![2, 0, 18, 0, 4, 0]]);

fn archive(input: &[u8]) {
    drop(ImageArchive::open(&scratch_file("raw.tar", input)));
    for name in ["manifest.json", "index.json"] {
        let mut tar = Builder::new(Vec::new());
        let mut header = Header::new_gnu();
        header.set_size(input.len() as u64);
        tar.append_data(&mut header, name, input).unwrap();
        if let Ok(archive) = ImageArchive::open(&scratch_file("made.tar", &tar.into_inner().unwrap())) {
            archive.best_match("a:1@sha256:0");
            archive.best_match(&String::from_utf8_lossy(input));
        }
    }
}

/// The names are few, so that an escape could harm nothing.
fn layer(input: &[u8]) {
    let (outside, root) = (scratch("outside"), scratch("outside/root"));
    let _ = fs::remove_dir_all(&outside);
    fs::create_dir_all(&root).unwrap();
    fs::write(outside.join("fuzz-a"), "kept").unwrap();
    let path = |bits: u8| {
        let parts = (0..=(bits >> 6).min(2))
            .map(|at| ["fuzz-a", "fuzz-b", "..", ".wh.fuzz-a"][usize::from(bits >> (2 * at) & 3)]);
        Vec::from_iter(parts).join("/")
    };
    let mut files = UnpackedFiles::new(&root);
    for &[kind, name, target] in input.as_chunks().0.iter().take(20) {
        let mut tar = Builder::new(Vec::new());
        let mut header = Header::new_old();
        let name = path(name);
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(
            [EntryType::Regular, EntryType::Directory, EntryType::Symlink, EntryType::Link][usize::from(kind & 3)],
        );
        let _ = header.set_link_name_literal(
            if kind & 4 == 0 { path(target).into() } else { outside.join(path(target)) }.to_str().unwrap(),
        );
        header.set_mode(0o755);
        header.set_size(0);
        header.set_cksum();
        tar.append(&header, std::io::empty()).unwrap();
        drop(files.apply(&tar.into_inner().unwrap()[..]));
    }
    let kept = outside.join("fuzz-a");
    assert_eq!((outside.read_dir().unwrap().count(), fs::read(&kept).unwrap()), (2, b"kept".into()));
    assert_eq!(std::os::unix::fs::MetadataExt::nlink(&kept.metadata().unwrap()), 1);
}

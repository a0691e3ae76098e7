//! The name of an image: `[REGISTRY/]REPOSITORY[:TAG][@DIGEST]`.

/// How well an archive's image fits a name. Better matches sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ImageMatch {
    /// It has that name or digest.
    Exact,
    /// It has that name below `localhost/`, where Podman and Buildah put what they build.
    Localhost,
    /// It has no full name, and the archive is named like the repository: `redis.tar` for `redis:7`.
    FileName,
    /// The name has a digest, which the archive's format does not keep. The rest of the name fits.
    WithoutDigest,
}

#[derive(Clone, Copy)]
pub(crate) struct ImageReference<'a> {
    /// With its registry, unless that is the default one.
    repository: &'a str,
    pub tag: &'a str,
    pub digest: Option<&'a str>,
}

impl<'a> ImageReference<'a> {
    pub fn parse(text: &'a str) -> ImageReference<'a> {
        let (name, digest) = text.split_once('@').map_or((text, None), |(name, digest)| (name, Some(digest)));
        // A colon before a slash is that of a registry's port.
        let (name, tag) = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((name, "latest"));
        let name = name.strip_prefix("docker.io/").or(name.strip_prefix("index.docker.io/")).unwrap_or(name);
        ImageReference { repository: name.strip_prefix("library/").unwrap_or(name), tag, digest }
    }

    /// The last part of the repository.
    pub fn short_name(self) -> &'a str {
        self.repository.rsplit('/').next().unwrap_or_default()
    }

    /// Compares the repository and the tag with those of a saved image.
    pub fn match_name(self, saved: ImageReference<'_>) -> Option<ImageMatch> {
        if self.tag != saved.tag {
            None
        } else if self.repository == saved.repository {
            Some(ImageMatch::Exact)
        } else {
            (saved.repository.strip_prefix("localhost/") == Some(self.repository)).then_some(ImageMatch::Localhost)
        }
    }
}

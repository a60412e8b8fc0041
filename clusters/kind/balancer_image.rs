//! Finds the image that the installed kind uses for the control plane's load balancer. kind has no option to
//! print it. The name is a constant in the binary, and differs between releases.

use std::{env, fs};

/// The image repositories that kind has used since 0.27. See `Image` in
/// <https://github.com/kubernetes-sigs/kind/blob/main/pkg/cluster/internal/loadbalancer/const.go>.
const REPOSITORIES: [&str; 2] = ["kindest/haproxy:", "envoyproxy/envoy:"];
/// The maximum length of a tag.
const LONGEST: usize = 60;
/// The maximum size of a binary to search. kind is about 11 MiB.
const LARGEST: u64 = 256 << 20;

/// Reads the load balancer's image from the `kind` binary in the PATH. Returns `None` if `kind` is a wrapper
/// script.
pub fn load_balancer_image() -> Option<String> {
    let path = env::var_os("PATH")?;
    let program = env::split_paths(&path).map(|folder| folder.join("kind")).find(|path| path.is_file())?;
    let small = fs::metadata(&program).is_ok_and(|data| data.len() <= LARGEST);
    find_image(&fs::read(program).ok().filter(|_| small)?)
}

/// Finds the image name in a binary. Go stores strings without separators, so only the tag's format shows where it
/// ends.
fn find_image(program: &[u8]) -> Option<String> {
    REPOSITORIES.iter().find_map(|repository| {
        let length = repository.len();
        let places = program.windows(length).enumerate().filter(|(_, text)| *text == repository.as_bytes());
        places.map(|(at, _)| &program[at + length..]).find_map(|rest| {
            let ends = (1..=rest.len().min(LONGEST)).rev();
            let mut texts = ends.filter_map(|end| std::str::from_utf8(&rest[..end]).ok());
            texts.find(|text| is_tag(text)).map(|tag| format!("{repository}{tag}"))
        })
    })
}

/// Accepts a version (`v1.36.2`), or a date and a commit (`v20230606-42a2262b`), optionally with a version in between
/// (`v20251211-v0.29.0-alpha-100-g82a92c5d`).
fn is_tag(text: &str) -> bool {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let Some(text) = text.strip_prefix('v') else { return false };
    let Some((date, rest)) = text.split_once('-') else {
        return text.split('.').count() == 3 && text.split('.').all(is_number);
    };
    let commit = rest.rsplit_once("-g").map_or(rest, |(_, commit)| commit);
    let is_commit = commit.len() == 8 && commit.bytes().all(|byte| b"0123456789abcdef".contains(&byte));
    date.len() == 8 && is_number(date) && is_commit
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_image_is_read_from_the_program_whatever_follows_it() {
        for image in [
            "kindest/haproxy:v20230606-42a2262b",
            "kindest/haproxy:v20251211-v0.29.0-alpha-100-g82a92c5d",
            "envoyproxy/envoy:v1.36.2",
        ] {
            for (before, after) in
                [("provider", "is already"), ("docker.io/", "can't"), ("x", "\0"), ("", "")]
            {
                let program = format!("kindest/node:v1.36.1{before}{image}{after}");
                assert_eq!(find_image(program.as_bytes()).as_deref(), Some(image), "{program}");
            }
        }
        for program in ["", "#!/bin/sh\nexec other kind\n", "kindest/haproxy:latest", "envoyproxy/envoy:v1."]
        {
            assert_eq!(find_image(program.as_bytes()), None, "{program}");
        }
    }
}

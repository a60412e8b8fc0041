//! Kubernetes versions, and the versions that a bug affects.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize};

/// A Kubernetes version without the vendor's suffix. `1.34` means `1.34.0`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Version(pub u32, pub u32, pub u32);

/// A string could not be parsed as a [`Version`].
#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not a Kubernetes version: write \"1.34\" or \"1.34.3\"")]
pub struct InvalidVersion(String);

impl FromStr for Version {
    type Err = InvalidVersion;

    fn from_str(text: &str) -> Result<Version, InvalidVersion> {
        let upstream = text.trim().trim_start_matches('v').split(['-', '+']).next().unwrap_or_default();
        let numbers: Option<Vec<u32>> = upstream.split('.').map(|part| part.parse().ok()).collect();
        match numbers.as_deref() {
            Some(&[major, minor]) => Ok(Version(major, minor, 0)),
            Some(&[major, minor, patch]) => Ok(Version(major, minor, patch)),
            _ => Err(InvalidVersion(text.to_owned())),
        }
    }
}

impl TryFrom<String> for Version {
    type Error = InvalidVersion;

    fn try_from(text: String) -> Result<Version, InvalidVersion> {
        text.parse()
    }
}

impl From<Version> for String {
    fn from(version: Version) -> String {
        version.to_string()
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.0, self.1, self.2)
    }
}

/// The versions that a bug affects. The default is all versions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct VersionRange {
    /// The first affected version.
    pub from: Option<Version>,
    /// The first fixed version of each release branch. Every version after the highest one is fixed too.
    pub fixed_in: Vec<Version>,
}

impl VersionRange {
    /// Whether the bug affects a version.
    pub fn contains(&self, version: Version) -> bool {
        let latest = self.fixed_in.iter().max();
        let fixes = |fix: &Version| {
            version >= *fix && (Some(fix) == latest || (fix.0, fix.1) == (version.0, version.1))
        };
        self.from.is_none_or(|from| version >= from) && !self.fixed_in.iter().any(fixes)
    }
}

impl fmt::Display for VersionRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.from.iter().try_for_each(|from| write!(f, "introduced in {from}, "))?;
        let fixes: Vec<String> = self.fixed_in.iter().map(Version::to_string).collect();
        if fixes.is_empty() { f.write_str("not fixed") } else { write!(f, "fixed in {}", fixes.join(", ")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vendor_suffixes_are_ignored() {
        for text in ["v1.34.3-eks-1a2b3c", "v1.34.3-gke.1200", "v1.34.3+k3s1", "1.34.3", "v1.34.3-1+rke2r1"] {
            assert_eq!(text.parse::<Version>().unwrap(), Version(1, 34, 3), "{text}");
        }
        assert!(["1", "1.x", "", ">=1.30"].iter().all(|text| text.parse::<Version>().is_err()));
    }

    #[test]
    fn a_backport_fixes_only_its_own_branch_and_an_open_bug_has_no_end() {
        let range = VersionRange {
            from: Some(Version(1, 29, 0)),
            fixed_in: vec![Version(1, 30, 5), Version(1, 31, 1)],
        };
        let affected = ["1.28.9", "1.29.9", "1.30.4", "1.30.5", "1.31.0", "1.31.1", "1.40"]
            .map(|version| range.contains(version.parse().unwrap()));
        assert_eq!(affected, [false, true, true, false, true, false, false]);
        assert!(VersionRange { fixed_in: Vec::new(), ..range }.contains(Version(1, 99, 0)));
    }
}

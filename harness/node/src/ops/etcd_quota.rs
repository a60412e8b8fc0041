//! Exhausts etcd's space quota, and frees the space again. See
//! <https://etcd.io/docs/v3.6/op-guide/maintenance/>.
//!
//! The agent fills and frees the quota through etcd's own API, because the API server cannot write to a full etcd. It
//! disarms the alarm after defragmenting every member.

use std::time::{Duration, Instant};

use recoup_action::{
    action::{ActionReport, ProcessId},
    impairment::EtcdSpace,
};
use serde_json::{Value, json};

use crate::{
    error::{Error, Result},
    etcd::{LOCAL, TIMEOUT, call, encode, parse_number, send},
    node::{Node, remove_with_folder, to_json, write},
    process::this_process,
};

const MIB: u64 = 1 << 20;
/// The maximum amount to write. Each member stores it, and the members of a kind cluster share one disk.
const MAX_FILL: u64 = 256 * MIB;
/// The number of keys that one transaction of [`fill`] rewrites. Each holds 1 MiB.
const FILL_KEYS: u64 = 4;
/// The time after which [`fill`] sends no more writes. It can then report its progress before recoup's
/// timeout of two minutes.
const FILL_TIME_LIMIT: Duration = Duration::from_secs(90);
/// The start of the key range that the agent fills. [`END_KEY`] is the exclusive end.
const FIRST_KEY: &str = "/recoup/fill/";
const END_KEY: &str = "/recoup/fill0";
/// The file in which the filling process records its identity. It exists for as long as space may have to be freed.
const NOTE: &str = "/run/recoup/etcd-fill";
/// The content of the note while space is being freed.
const FREEING: &str = "freeing";

/// Returns the active alarms, each with its type (`alarm`) and the member that raised it (`memberID`).
fn read_alarms(node: &Node) -> Result<Vec<Value>> {
    let response = call(node, LOCAL, "maintenance/alarm", &json!({ "action": "GET" }))?;
    Ok(response["alarms"].as_array().cloned().unwrap_or_default())
}

/// Reads the database size, quota and alarms of the node's etcd member.
fn read_space(node: &Node) -> Result<EtcdSpace> {
    let (_, metrics) = send(node, &format!("{LOCAL}/metrics"), None, TIMEOUT)?;
    let value = |name: &str| {
        let mut values = metrics.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        // The value may be in scientific notation, for example 6.1e+07.
        let bytes = values.find_map(|value| value.trim().parse::<f64>().ok());
        bytes
            .and_then(|bytes| format!("{bytes:.0}").parse().ok())
            .ok_or_else(|| Error::MissingEtcdMetric { name: name.to_owned() })
    };
    let size = value("etcd_mvcc_db_total_size_in_bytes")?;
    let in_use = value("etcd_mvcc_db_total_size_in_use_in_bytes")?;
    let quota = value("etcd_server_quota_backend_bytes")?;
    let name = |alarm: &Value| alarm["alarm"].as_str().unwrap_or_default().to_owned();
    let mut alarms: Vec<String> = read_alarms(node)?.iter().map(name).collect();
    alarms.sort();
    alarms.dedup();
    Ok(EtcdSpace { size, in_use, quota, alarms })
}

pub fn inspect(node: &Node) -> Result<ActionReport> {
    Ok(ActionReport { space: Some(read_space(node)?), ..ActionReport::default() })
}

/// Returns 1 MiB of incompressible data in base64. By default, etcd accepts requests of up to 1.5 MiB:
/// <https://etcd.io/docs/v3.6/dev-guide/limit/>.
fn random_value(node: &Node) -> Result<String> {
    node.run("sh", &["-c", "head -c 1048576 /dev/urandom | base64 --wrap=0"])
}

/// Writes `values` keys of 1 MiB each. Fails if they would use more than half of the free quota.
pub fn write_ballast(node: &Node, values: u64) -> Result<ActionReport> {
    let EtcdSpace { in_use, quota, .. } = read_space(node)?;
    let free = quota.saturating_sub(in_use);
    if values.saturating_mul(2 * MIB) > free {
        return Err(Error::BallastTooLarge { mebibytes: values, free });
    }
    let own_note = to_json(&this_process())?;
    let value = random_value(node)?;
    write(&node.path(NOTE), &own_note)?;
    for number in (0..values).take_while(|_| node.text(NOTE).as_ref() == Some(&own_note)) {
        let put = json!({ "key": encode(node, &format!("{FIRST_KEY}{number}"))?, "value": value });
        call(node, LOCAL, "kv/put", &put)?;
    }
    Ok(ActionReport { changed: true, space: Some(read_space(node)?), ..ActionReport::default() })
}

/// Adds revisions of 1 MiB until etcd raises the NOSPACE alarm. Fails without writing if more than
/// [`MAX_FILL`] is free, because filling it would take minutes.
///
/// Only the first writes carry a value. The others set `ignore_value`, so that each member stores the key's
/// current value again as a new revision: <https://etcd.io/docs/v3.6/learning/api/#put>. The data then passes
/// neither TLS, the JSON gateway, raft nor the WAL, which would saturate a small host.
pub fn fill(node: &Node) -> Result<ActionReport> {
    fill_within(node, FILL_TIME_LIMIT)
}

fn fill_within(node: &Node, limit: Duration) -> Result<ActionReport> {
    let start: Instant = Instant::now();
    let EtcdSpace { in_use, quota, alarms, .. } = read_space(node)?;
    if !alarms.is_empty() {
        return Err(Error::AlarmActive { alarms });
    }
    let free = quota.saturating_sub(in_use);
    if free > MAX_FILL {
        return Err(Error::QuotaTooLarge { free, quota, max: MAX_FILL });
    }
    let own_note = to_json(&this_process())?;
    write(&node.path(NOTE), &own_note)?;
    let value = random_value(node)?;
    let keys: Vec<String> =
        (0..FILL_KEYS).map(|number| encode(node, &format!("{FIRST_KEY}{number}"))).collect::<Result<_>>()?;
    let rewrites: Vec<Value> =
        keys.iter().map(|key| json!({ "request_put": { "key": key, "ignore_value": true } })).collect();
    let mut mebibytes: u64 = 0;
    let mut failed: u32 = 0;
    // A compaction may free the revisions that were written so far.
    while mebibytes < 2 * (free / MIB) + 64 {
        // The undo changes the note before it frees the space.
        if node.text(NOTE).as_ref() != Some(&own_note) {
            return Err(Error::FillCancelled { mebibytes });
        }
        if start.elapsed() >= limit {
            return Err(Error::FillTooSlow { mebibytes, free, limit });
        }
        // Each of the first mebibytes creates one key.
        let new_key: Option<&String> = usize::try_from(mebibytes).ok().and_then(|index| keys.get(index));
        let (method, request, size): (&str, Value, u64) = match new_key {
            Some(key) => ("put", json!({ "key": key, "value": value }), 1),
            None => ("txn", json!({ "success": rewrites }), FILL_KEYS),
        };
        let error = match send(node, &format!("{LOCAL}/v3/kv/{method}"), Some(&request), TIMEOUT) {
            Ok((200, _)) => {
                mebibytes += size;
                continue;
            }
            Ok((_, response)) if response.contains("database space exceeded") => break,
            Ok((status, body)) => Error::EtcdStatus { status, body },
            Err(error) => error,
        };
        // Tolerate a few failed writes, because the member may be overloaded.
        failed += 1;
        if failed >= 5 {
            return Err(Error::FillWrite { source: Box::new(error) });
        }
        node.pause(Duration::from_millis(500));
    }
    // The member raises the alarm concurrently with rejecting the write.
    for _ in 0..50 {
        if !read_alarms(node)?.is_empty() {
            let space = Some(read_space(node)?);
            return Ok(ActionReport { changed: true, space, ..ActionReport::default() });
        }
        node.pause(Duration::from_millis(100));
    }
    Err(Error::AlarmNotRaised { mebibytes, quota })
}

/// Deletes the filler keys, compacts the history, defragments every member, and disarms the alarm. The alarm
/// comes last, because it shows that the cleanup is incomplete.
///
/// If a step fails, the remaining steps still run. The error lists the failed steps, and the note is kept so
/// that the next call retries them.
pub fn free(node: &Node) -> Result<ActionReport> {
    let note = node.path(NOTE);
    let before = node.text(NOTE);
    if before.is_some() {
        write(&note, FREEING)?;
    }
    if let Some(filler) = before.as_ref().and_then(|text| serde_json::from_str::<ProcessId>(text).ok()) {
        // Wait for the filling process to exit: its current write could arrive after the deletion.
        node.wait_until(|| node.find_process(&filler).is_none(), 150, Duration::from_millis(100));
    }
    let range = json!({ "key": encode(node, FIRST_KEY)?, "range_end": encode(node, END_KEY)? });
    let mut count = range.clone();
    count["count_only"] = true.into();
    let found = parse_number(&call(node, LOCAL, "kv/range", &count)?["count"]).unwrap_or_default();
    let mut full = read_alarms(node)?;
    full.retain(|alarm| alarm["alarm"] == "NOSPACE");
    // An interrupted attempt may have deleted everything, but not compacted and defragmented it.
    let changed = found > 0 || !full.is_empty() || before.as_deref() == Some(FREEING);
    if changed {
        // After a failure from here on, the next attempt must compact and defragment even if no keys are left.
        write(&note, FREEING)?;
        let failures = free_members(node, &range, &full);
        if !failures.is_empty() {
            return Err(Error::CleanupIncomplete { failures });
        }
    }
    remove_with_folder(&note)?;
    Ok(ActionReport { changed, space: Some(read_space(node)?), ..ActionReport::default() })
}

/// Runs every cleanup step, even if earlier steps fail, and returns the failures.
fn free_members(node: &Node, range: &Value, full: &[Value]) -> Vec<Error> {
    let mut failures: Vec<Error> = Vec::new();
    let failed = |step: &'static str, source: Error| Error::CleanupStep { step, source: Box::new(source) };
    match call(node, LOCAL, "kv/deleterange", range) {
        Ok(deleted) => {
            let revision = parse_number(&deleted["header"]["revision"]).unwrap_or_default().to_string();
            let up_to = json!({ "revision": revision, "physical": true });
            // An earlier attempt may have compacted up to this revision.
            if let Err(error) = call(node, LOCAL, "kv/compaction", &up_to)
                && !error.full_message().contains("compacted")
            {
                failures.push(failed("compact the history", error));
            }
        }
        Err(error) => failures.push(failed("delete the filler keys", error)),
    }
    match call(node, LOCAL, "cluster/member/list", &json!({})) {
        Ok(response) => {
            let members = response["members"].as_array().into_iter().flatten();
            for url in members.filter_map(|member| member["clientURLs"][0].as_str()) {
                if let Err(error) = call(node, url, "maintenance/defragment", &json!({})) {
                    failures.push(failed("defragment a member", error));
                }
            }
        }
        Err(error) => failures.push(failed("list the members to defragment", error)),
    }
    for alarm in full {
        let disarm =
            json!({ "action": "DEACTIVATE", "memberID": alarm["memberID"], "alarm": alarm["alarm"] });
        if let Err(error) = call(node, LOCAL, "maintenance/alarm", &disarm) {
            failures.push(failed("disarm an alarm", error));
        }
    }
    failures
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::tests::FakeNode;

    /// Creates a node with a fake `curl`. `cases` are shell `case` branches that match the URL and the
    /// request body.
    fn fake(cases: &str) -> FakeNode {
        let fake = FakeNode::new();
        let script = format!(
            "for url; do :; done\nbody=\ncase $* in *@-*) body=$(cat) ;; esac\nasked=\"$url $body\"\n\
             echo \"$asked\" >> \"$ROOT/calls\"\ncase $asked in\n{cases}\nesac"
        );
        fake.command("curl", &script);
        fake
    }

    #[test]
    fn space_and_alarms_are_read_as_a_member_reports_them() {
        // etcd 3.5 writes numbers as strings or with an exponent, and its spacing varies.
        let fake = fake(
            r#"
            */metrics*) printf 'etcd_mvcc_db_total_size_in_bytes 6.1e+07\netcd_mvcc_db_total_size_in_use_in_bytes 24576\netcd_server_quota_backend_bytes 2.147483648e+09\n\n200' ;;
            */alarm*) printf '{"header":{"member_id":"7", "revision":"54"}, "alarms":[{"memberID":"11", "alarm":"NOSPACE"},{"memberID":"12","alarm":"NOSPACE"}]}\n200' ;;"#,
        );
        let space = inspect(&fake.node).unwrap().space.unwrap();
        assert_eq!((space.size, space.in_use, space.quota), (61_000_000, 24_576, 2_147_483_648));
        assert_eq!(space.alarms, ["NOSPACE"]);
        assert_eq!(fill(&fake.node).unwrap_err().full_message(), "etcd already has an active alarm: NOSPACE");
    }

    #[test]
    fn a_refusal_is_an_error() {
        let rejection =
            r#"*) printf '{"code":8, "message":"etcdserver: mvcc: database space exceeded"}\n429' ;;"#;
        let error = call(&fake(rejection).node, LOCAL, "kv/put", &json!({})).unwrap_err().full_message();
        assert!(error.contains("kv/put") && error.contains("space exceeded"), "{error}");
        assert!(inspect(&fake("*) exit 7 ;;").node).is_err(), "etcd does not respond");
    }

    /// Creates a fake member with `free` bytes of quota left, which rejects the seventh write.
    fn fake_with_free_quota(free: u64) -> FakeNode {
        fake(&format!(
            r#"*/metrics*) printf 'etcd_mvcc_db_total_size_in_bytes 1\netcd_mvcc_db_total_size_in_use_in_bytes 1\netcd_server_quota_backend_bytes {}\n\n200' ;;
            */kv/put* | */kv/txn*) echo "${{#body}}" >> "$ROOT/puts"
                if [ "$(wc -l < "$ROOT/puts")" -ge 7 ]; then printf 'mvcc: database space exceeded\n429'; else printf '{{}}\n200'; fi ;;
            */alarm*) [ -e "$ROOT/puts" ] && printf '{{"alarms":[{{"memberID":"1","alarm":"NOSPACE"}}]}}\n200' || printf '{{}}\n200' ;;"#,
            free + 1
        ))
    }

    #[test]
    fn a_quota_is_used_up_unless_too_much_is_free() {
        let fake = fake_with_free_quota(64 * MIB);
        let filled = fill(&fake.node).unwrap();
        assert!(filled.changed && filled.space.unwrap().alarms == ["NOSPACE"]);
        let sizes = fake.node.text("/puts").unwrap();
        let has_value = Vec::from_iter(sizes.lines().map(|size| size.parse::<u64>().unwrap() > MIB));
        assert_eq!(has_value, [true, true, true, true, false, false, false], "each value is sent once");
        assert_eq!(fake.calls().matches(r#""ignore_value":true"#).count(), 12);
        assert!(fake.node.path(NOTE).exists(), "the space must still be freed");
        let error = fill(&fake_with_free_quota(1 << 30).node).unwrap_err().full_message();
        assert!(error.contains(r#"'flags: {etcd: {quota-backend-bytes: "67108864"}}'"#), "{error}");
    }

    #[test]
    fn a_slow_fill_reports_its_progress() {
        let fake = fake_with_free_quota(64 * MIB);
        let error = fill_within(&fake.node, Duration::ZERO).unwrap_err().full_message();
        assert!(error.starts_with("etcd stored only 0 of 64 MiB in 0 s, because the host"), "{error}");
        assert!(fake.node.path(NOTE).exists(), "the space must still be freed");
    }

    /// Frees a fake member, and returns the logged requests and the error message, which is empty on success.
    ///
    /// `range` prints the response to the query for filler keys, `note` is the initial note, and `cases`
    /// override the default responses.
    fn try_free(range: &str, note: &str, cases: &str) -> (String, String) {
        let fake = fake(&format!(
            r#"{cases}
            */metrics*) printf 'etcd_mvcc_db_total_size_in_bytes 1\netcd_mvcc_db_total_size_in_use_in_bytes 1\netcd_server_quota_backend_bytes 1\n\n200' ;;
            */kv/range*) {range} ;;
            */member/list*) printf '{{"members":[{{"clientURLs":["https://m1:2379"]}},{{"peerURLs":["https://m9:2380"]}},{{"clientURLs":["https://m2:2379"]}}]}}\n200' ;;
            *'"GET"'*) printf '{{"alarms":[{{"memberID":"11", "alarm":"NOSPACE"}},{{"memberID":"12", "alarm":"NOSPACE"}}]}}\n200' ;;
            *) printf '{{"header":{{"revision":"54"}}}}\n200' ;;"#
        ));
        if !note.is_empty() {
            fake.write(NOTE, note);
        }
        let error = free(&fake.node).err().map(|error| error.full_message()).unwrap_or_default();
        assert_eq!(
            error.is_empty(),
            !fake.node.path(NOTE).exists(),
            "the note stays until all is freed: {error}"
        );
        (fake.calls(), error)
    }

    const NO_ALARM: &str = r#"*'"GET"'*) printf '{}\n200' ;;"#;
    const NOTHING: &str = r"printf '{}\n200'";
    const THREE: &str = r#"printf '{"count":"3"}\n200'"#;

    #[test]
    fn a_member_is_freed_if_something_is_left_and_it_responds() {
        let (calls, error) = try_free("exit 7", FREEING, NO_ALARM);
        assert!(
            !error.is_empty() && !calls.contains("deleterange"),
            "a member that does not respond: {calls}"
        );
        for (range, note, is_freed) in [
            (NOTHING, "", false),
            (THREE, "", true),
            /* an interrupted attempt */ (NOTHING, FREEING, true),
        ] {
            let (calls, error) = try_free(range, note, NO_ALARM);
            assert_eq!(error, "");
            assert_eq!(calls.contains("kv/deleterange") && calls.contains("defragment"), is_freed, "{calls}");
        }
    }

    #[test]
    fn a_part_that_fails_is_named_and_does_not_prevent_the_others() {
        let compacted =
            r#"*kv/compaction*) printf '{"message":"mvcc: required revision has been compacted"}\n400' ;;"#;
        for (fails, expected) in [
            ("", ""),
            // An earlier attempt already compacted the history.
            (compacted, ""),
            ("*kv/deleterange*) exit 7 ;;", "cannot delete the filler keys"),
            ("*kv/compaction*) exit 7 ;;", "cannot compact the history"),
            ("*member/list*) exit 7 ;;", "cannot list the members to defragment"),
            ("*m1:2379*defragment*) exit 7 ;;", "defragment failed on the etcd member at https://m1:2379"),
            (r#"*DEACTIVATE*'"11"'*) exit 7 ;;"#, "cannot disarm an alarm"),
        ] {
            let (calls, error) = try_free(THREE, "", fails);
            assert!(error.contains(expected) && error.is_empty() == expected.is_empty(), "{fails}: {error}");
            let disarms =
                |line: &str| line.contains(r#""DEACTIVATE""#) && line.contains(r#""memberID":"12""#);
            assert!(calls.lines().any(disarms), "{fails}: {calls}");
            let defragments = calls.contains("m2:2379/v3/maintenance/defragment");
            assert!(defragments || expected.starts_with("cannot list"), "{fails}: {calls}");
        }
    }
}

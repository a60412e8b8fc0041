//! Events with maps whose keys are not strings, which `#[serde(flatten)]` cannot read by itself.

use std::{collections::BTreeMap, time::Duration};

use recoup_model::{
    cluster::observation::FailureClass,
    faults::LoadVerb,
    quantity::Frequency,
    record::{
        event::{Event, Record},
        load_slice::{Slice, VerbSlice},
    },
    time::{Offset, Span},
};

fn assert_round_trip(record: &Record) {
    let json = record.to_json().expect("JSON");
    assert_eq!(Record::from_json(&json).expect("a record"), *record, "{}", String::from_utf8_lossy(&json));
}

#[test]
fn writes_read_back_can_be_read_from_the_record() {
    let found = BTreeMap::from([("api/lb".to_owned(), BTreeMap::from([(7, 1031)]))]);
    let event = Event::WritesReadBack { through: "api/lb".into(), found, failure: None };
    assert_round_trip(&Record { at: Offset(5), event });
}

#[test]
fn a_slice_can_be_read_from_the_record() {
    let mut get = VerbSlice { answered: 2, throttled: 1, ..VerbSlice::default() };
    get.failed.insert(FailureClass::Timeout, 3);
    get.times.record(Duration::from_micros(1500));
    get.times.record(Duration::from_secs(1));
    let slice = Slice {
        step: 1,
        stage: 2,
        from: Offset(1),
        to: Offset(2),
        rate: Frequency(12_500),
        due: 7,
        sent: 6,
        late: 1,
        worst: Span::millis(70),
        verbs: BTreeMap::from([(LoadVerb::Get, get)]),
    };
    assert_round_trip(&Record { at: Offset(9), event: Event::LoadSlice(slice) });
}

//! The writes of the application in one run of the exercise.

use std::collections::BTreeMap;

use recoup_model::record::request::Exchange;

use super::{RequestType, requests::Requests};
use crate::{AppModel, ExperimentRun};

/// The writes by action index, in the order in which they were sent. Failed writes are included.
#[derive(Clone, Debug, Default)]
pub(crate) struct Writes(BTreeMap<usize, Vec<Exchange>>);

impl Writes {
    pub fn of(ran: &ExperimentRun, known: &AppModel) -> Writes {
        let requests = Requests::of([ran]);
        let mut writes = Writes::default();
        for exchange in requests.all() {
            let is_regular =
                known.behaviours().any(|seen| seen.regular.contains_key(&RequestType::of(exchange)));
            if exchange.request.is_write()
                && !exchange.request.is_bookkeeping()
                && !is_regular
                && let Some(action) = requests.action_of(exchange)
            {
                writes.0.entry(action).or_default().push(exchange.clone());
            }
        }
        writes
    }

    pub fn in_action(&self, action: usize) -> &[Exchange] {
        self.0.get(&action).map_or(&[], Vec::as_slice)
    }
}

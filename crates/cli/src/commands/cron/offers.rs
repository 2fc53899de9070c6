//! Tells the group which jobs the crontab has, over the only connection of an idle `cron`.

use super::sink::Sink;
use crate::args::client::Cron;
use roundelay_client::{
    api::v1,
    calls::offer_jobs,
    link::{Link, Notice, Patience, Target},
};
use std::{io, path};

pub(super) struct Offers {
    target: Target,
    /// The path of the file. Its links are not resolved, because they may lead elsewhere after each change.
    crontab: String,
    link: Option<Link>,
    stderr: Sink,
}

impl Offers {
    pub(super) fn new(args: &Cron, stderr: Sink) -> io::Result<Self> {
        let crontab = path::absolute(&args.file)?.to_string_lossy().into_owned();
        Ok(Self { target: args.target.to_target(), crontab, link: None, stderr })
    }

    /// Waits for the agent and its majority however long that takes. An error or a cancellation closes the connection.
    pub(super) async fn send(
        &mut self,
        jobs: Vec<v1::OfferedJob>,
    ) -> anyhow::Result<Vec<v1::OfferResult>> {
        let mut link = match self.link.take() {
            Some(link) => link,
            None => self.connect().await?,
        };

        let results = offer_jobs(&mut link, &self.crontab, jobs).await?;
        self.link = Some(link);
        Ok(results)
    }

    async fn connect(&self) -> anyhow::Result<Link> {
        let stderr = self.stderr.clone();
        let notify = move |notice: Notice<'_>| stderr.note(notice.text);
        Ok(Link::open(self.target.clone(), Patience::Endless, notify).await?)
    }
}

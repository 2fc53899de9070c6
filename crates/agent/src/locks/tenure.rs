//! Keeps the lock of one client, from the grant to the release.
//!
//! The lock begins as an ordinary one, so a short command waits for no disk. A moment later it becomes a hold. If
//! the group turns holds off, it becomes an ordinary lock again. The old form of the lock is released only when
//! the new one lasts until the deadline that the client already has.

use super::{
    acquire::Grant,
    call::FirstGrant,
    client::{Client, End, Work, deadline_of},
    holds::{GROUP_TIMEOUT, is_broken, name_of},
    renewer::Kept,
    sessions::{LEAVING, LockSessions},
};
use roundelay_client::{
    api::{unknown, v1},
    boot,
};
use std::{ops::ControlFlow, pin::pin, time::Duration};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};
use tonic::Status;

/// How long a lock stays an ordinary one after its grant.
const HOLD_DELAY: Duration = Duration::from_millis(100);
/// The pause after an attempt to change the form of a lock has failed.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long an agent that exits waits for locks to become holds.
pub(super) const HAND_OVER_TIME: Duration = Duration::from_secs(1);
/// The time limit for recording a job. `roundelay lock` waits a little longer.
const RECORD_TIMEOUT: Duration = Duration::from_secs(25);

/// Whether a client's lock is an ordinary one, a hold, or both.
pub(super) enum Form {
    Ordinary(Grant),
    Held(Kept),
    /// The ordinary lock replaces the hold, whose last deadline still counts.
    Returning(Grant, Kept),
}

/// The end of a tenure, and what is left to release.
pub(super) struct Ended {
    pub(super) work: Work,
    grant: Option<Grant>,
    kept: Option<Kept>,
}

type Step = ControlFlow<Ended, Form>;

pub(super) struct Tenure<'a> {
    pub(super) sessions: &'a LockSessions,
    pub(super) client: Client<'a>,
    pub(super) ticket: u64,
    pub(super) first: FirstGrant,
    /// The release of an ordinary lock that has become a hold.
    pub(super) releasing: Option<JoinHandle<()>>,
}

impl Tenure<'_> {
    /// Keeps the lock for the client, until its work has stopped or can go on without this agent.
    pub(super) async fn run(&mut self, mut form: Form) -> Ended {
        loop {
            self.sessions.grants.set_form(self.ticket, &form);
            let step = match form {
                Form::Ordinary(grant) => self.keep_ordinary(grant).await,
                Form::Held(kept) => self.keep_hold(kept).await,
                Form::Returning(grant, kept) => self.end_return(grant, kept).await,
            };

            match step {
                ControlFlow::Continue(next) => form = next,
                ControlFlow::Break(ended) => return ended,
            }
        }
    }

    /// Releases the lock of a client that has stopped. Fails if the result of its job may not be recorded.
    pub(super) async fn release(
        &mut self,
        Ended { grant, kept, .. }: Ended,
        exit_code: Option<u32>,
    ) -> Result<(), Status> {
        // The grant that has begun a job is gone once the lock has been a hold.
        let has_first_grant =
            grant.as_ref().is_some_and(|grant| grant.due(self.client.call).is_some());
        let mut recorded = match exit_code {
            Some(exit_code) if self.client.call.request.job.is_some() && !has_first_grant => {
                self.finish_job(exit_code).await
            }
            _ => Ok(()),
        };

        if let Some(grant) = grant {
            recorded = recorded.and(grant.release(exit_code.filter(|_| has_first_grant)).await);
        }
        if let Some(kept) = kept {
            self.end_hold(kept).await;
        }
        if let Some(releasing) = self.releasing.take() {
            // An error means that the agent exits.
            let _ = releasing.await;
        }
        recorded
    }

    /// Keeps an ordinary lock, and turns it into a hold as soon as the group can store one.
    async fn keep_ordinary(&mut self, grant: Grant) -> Step {
        match self.until_held(&grant).await {
            Ok(kept) => self.change_to_hold(grant, kept).await,
            Err(ended) => ControlFlow::Break(Ended { grant: Some(grant), ..ended }),
        }
    }

    /// Releases an ordinary lock once its hold lasts as long as the client may rely on the ordinary lock. After a slow
    /// take, that needs a renewal.
    async fn change_to_hold(&mut self, grant: Grant, kept: Kept) -> Step {
        let promised = self.client.deadline;
        let call = self.client.call;
        let mut validity = kept.validity.clone();

        let end = tokio::select! {
            biased;
            _ = validity.wait_for(|validity| validity.deadline >= promised) => None,
            end = self.client.follow_hold(&kept) => Some(end),
            () = self.sessions.stops(call) => Some(End::Lost(LEAVING.into())),
        };
        if let Some(end) = end {
            return self.end_both(end, grant, kept).await;
        }

        self.client.announce_hold(&kept.hold.id);
        // Only the result of a job can fail to be recorded.
        self.releasing = Some(tokio::spawn(async move { drop(grant.release(None).await) }));
        ControlFlow::Continue(Form::Held(kept))
    }

    /// Follows an ordinary lock until the group has stored it as a hold, or until the client has stopped.
    async fn until_held(&mut self, grant: &Grant) -> Result<Kept, Ended> {
        let Self { sessions, first, .. } = *self;
        let call = self.client.call;
        let mut pause = HOLD_DELAY;

        loop {
            // An agent that exits makes a last attempt.
            let is_last = tokio::select! {
                end = self.follow_grant(grant) => return Err(self.end(end, None).await),
                () = sleep(pause), if call.wants_hold() => false,
                () = sessions.sparing(), if call.wants_hold() => true,
            };
            pause = RETRY_DELAY;

            // A take is never abandoned, because its hold would block the lock until it expires.
            let mut take = pin!(sessions.take_hold(call, grant, first));
            let end = tokio::select! {
                biased;
                taken = &mut take => match taken {
                    Ok(kept) => return Ok(kept),
                    Err(error) if is_broken(&error) => {
                        return Err(self.end(End::Lost(error.message().into()), None).await);
                    }
                    Err(_) if is_last => return Err(self.end(End::Lost(LEAVING.into()), None).await),
                    Err(_) => continue,
                },
                end = self.follow_grant(grant) => end,
            };

            let (ended, taken) = tokio::join!(self.end(end, None), take);
            return Err(Ended { kept: taken.ok(), ..ended });
        }
    }

    /// Keeps a hold, until the group wants an ordinary lock in its place and has granted that.
    async fn keep_hold(&mut self, kept: Kept) -> Step {
        let Self { sessions, first, .. } = *self;
        let call = self.client.call;

        let replaced = async {
            let mut validity = kept.validity.clone();
            loop {
                drop(validity.wait_for(|validity| validity.must_return).await);
                match Box::pin(sessions.acquirer.replace(call, &kept.hold.id, first)).await {
                    Some(grant) => return grant,
                    None => sleep(RETRY_DELAY).await,
                }
            }
        };
        let step = tokio::select! {
            grant = replaced => Ok(grant),
            end = self.client.follow_hold(&kept) => Err(end),
            () = sessions.leaving.requested() => {
                Err(if sessions.is_sparing() { End::Spared } else { End::Lost(LEAVING.into()) })
            }
        };

        match step {
            Ok(grant) => ControlFlow::Continue(Form::Returning(grant, kept)),
            Err(end) => ControlFlow::Break(self.end(end, Some(kept)).await),
        }
    }

    /// Releases a hold once the ordinary lock lasts as long as the client may rely on the hold. That can take a time to
    /// live, so the hold is still renewed, and stays if the group wants holds again.
    async fn end_return(&mut self, grant: Grant, kept: Kept) -> Step {
        let promised = self.client.deadline;
        let lease = self.sessions.acquirer.lease_of(self.client.call, &grant);

        let hold_stays = async {
            while deadline_of(&grant, lease) < promised {
                if kept.is_wanted() {
                    return true;
                }
                sleep(boot::POLL).await;
            }
            false
        };
        let step = tokio::select! {
            hold_stays = hold_stays => Ok(hold_stays),
            end = self.follow_grant(&grant) => Err(end),
        };
        match step {
            Ok(true) => return self.change_to_hold(grant, kept).await,
            Ok(false) => {}
            Err(end) => return self.end_both(end, grant, kept).await,
        }

        self.client.announce_hold("");
        tokio::spawn(self.end_hold(kept));
        ControlFlow::Continue(Form::Ordinary(grant))
    }

    /// Follows an ordinary lock, which cannot outlast this agent.
    async fn follow_grant(&mut self, grant: &Grant) -> End {
        let sessions = self.sessions;
        let call = self.client.call;

        tokio::select! {
            end = self.client.follow_grant(grant, sessions.acquirer.lease_of(call, grant)) => end,
            () = sessions.stops(call) => End::Lost(LEAVING.into()),
        }
    }

    async fn end(&mut self, end: End, kept: Option<Kept>) -> Ended {
        let work = self.wind_down(end, kept.is_some()).await;
        Ended { work, grant: None, kept }
    }

    /// Ends a tenure whose client relies on the ordinary lock, although there is a hold, too.
    async fn end_both(&mut self, end: End, grant: Grant, kept: Kept) -> Step {
        let work = self.wind_down(end, false).await;
        ControlFlow::Break(Ended { work, grant: Some(grant), kept: Some(kept) })
    }

    async fn wind_down(&mut self, end: End, has_hold: bool) -> Work {
        let work = self.client.wind_down(end, has_hold).await;
        if let Work::Stopped(_) = work {
            self.sessions.grants.note_stopped(self.ticket);
        }
        work
    }

    async fn finish_job(&self, exit_code: u32) -> Result<(), Status> {
        let request = v1::FinishJobRequest {
            lock: self.client.call.lock.to_string(),
            fence: self.first.fence,
            exit_code,
            duration_ms: self.first.held_ms(),
        };

        let finished =
            timeout(RECORD_TIMEOUT, self.sessions.renewer.members.finish_job(&request)).await;
        finished.unwrap_or_else(|_| Err(unknown("the group has not recorded the result in time")))
    }

    /// Releases a hold. If no member answers, the hold expires by itself.
    fn end_hold(&self, kept: Kept) -> impl Future<Output = ()> + use<> {
        let renewer = self.sessions.renewer.clone();
        async move {
            kept.stop_renewing();
            drop(timeout(GROUP_TIMEOUT, renewer.members.end(&name_of(&kept.hold))).await);
        }
    }
}

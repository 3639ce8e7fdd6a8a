/** One job: its schedule, its actions, its last runs with their durations and errors, and the diagnosis. */
import type { JSX } from 'preact';
import { formatIdentity } from '../../../client/listing/identity.ts';
import { activePause, jobHistory } from '../../../client/listing/job-status.ts';
import { type JobRun, jobLockName, type MissedTimes } from '../../../client/listing/jobs.ts';
import { jobActions } from '../actions.ts';
import { formatDelay, formatOccurrence, formatTime } from '../format.ts';
import { useReading } from '../reading.ts';
import { shownName } from '../scope.ts';
import { type Job, type Survey, takeSurvey } from '../survey.ts';
import { ActionButton } from './dialog.tsx';
import { jobState, lengthMs, NextTime, scaleRuns } from './jobs.tsx';
import { Badge, Facts, type Row, Section, Table, toneOf, type ViewProps } from './parts.tsx';
import { Diagnosis, useExplanation } from './why.tsx';

interface Props {
  readonly job: Job;
  readonly nowMs: number;
}

export function JobView({ route: { namespace, name }, status }: ViewProps): JSX.Element {
  const lock = namespace + jobLockName(name);
  const survey = useReading<Survey>((isLocal, previous) => takeSurvey(lock, isLocal, previous));
  const explanation = useExplanation([lock], status, true);
  const job = survey.data?.jobs.find((each) => each.namespace === namespace && each.name === name);
  const nowMs = survey.data?.nowMs ?? 0;
  const actions = job && (
    <div id="job-actions" class="actions">
      {jobActions(job, nowMs).map((action) => (
        // Pausing and resuming share a button, which so keeps the focus.
        <ActionButton key={action.label.replace('Resume', 'Pause')} action={action} />
      ))}
    </div>
  );
  const note = job && <Badge state={jobState(job)} />;
  return (
    <>
      <Section isMain title={shownName(namespace + name)} reading={survey} note={note} controls={actions}>
        {job === undefined ? (
          <p class="empty">This job was removed, or has neither a schedule nor a run.</p>
        ) : (
          <JobFacts {...{ job, nowMs }} />
        )}
      </Section>
      {job !== undefined && (
        <Section title="Last runs" reading={survey} note="The cluster keeps five">
          {jobHistory(job).length === 0 ? <p class="empty">It has not run yet.</p> : <Runs {...{ job, nowMs }} />}
        </Section>
      )}
      <Diagnosis reading={explanation} />
    </>
  );
}

function JobFacts({ job, nowMs }: Props): JSX.Element {
  const { schedule, runs, pauses } = job;
  const [pause, running] = [activePause(pauses, nowMs), runs.find(({ result }) => result === 'running')];
  const until = pause?.untilMs === undefined ? 'it is resumed' : formatTime(pause.untilMs);
  const facts = {
    Schedule:
      schedule === undefined ? (
        'None: it runs when "once" is called'
      ) : (
        <>
          <code>{schedule.cron}</code> {`in ${schedule.timeZone}`}
        </>
      ),
    Next: schedule && <NextTime job={job} nowMs={nowMs} />,
    Running: running && `for ${formatDelay(lengthMs(running, nowMs) ?? 0)} on ${formatIdentity(running)}`,
    Paused:
      pause && `from ${formatTime(pause.fromMs)} until ${until}, by ${pause.by}${pause.why ? `: ${pause.why}` : ''}`,
  };
  return (
    <div id="job" class="card">
      <Facts facts={facts} />
    </div>
  );
}

function Runs({ job, nowMs }: Props): JSX.Element {
  const scale = scaleRuns(job, nowMs);
  const toRow = (run: JobRun): Row => {
    const { occurrence, attempt, result, error, startedAt, token } = run;
    const tookMs = lengthMs(run, nowMs);
    return {
      key: `${token} ${occurrence} ${attempt}`,
      cells: [
        `${formatOccurrence(occurrence)}${attempt > 1 ? ` (attempt ${attempt})` : ''}`,
        <>
          <Badge state={result} />
          {error !== undefined && <pre>{error}</pre>}
        </>,
        <time>{formatTime(startedAt)}</time>,
        tookMs !== undefined && (
          <span class="duration">
            <span>{formatDelay(tookMs)}</span>
            <span>
              <i class={toneOf(result)} style={{ width: scale(run) }} />
            </span>
          </span>
        ),
        formatIdentity(run),
      ],
    };
  };
  const rows = jobHistory(job).map((each) => ('result' in each ? toRow(each) : missedRow(each)));
  return <Table id="runs" titles={['Occurrence', 'Result', 'Started', 'Took', 'Where']} rows={rows} />;
}

function missedRow({ fromMs, toMs, isUnknown }: MissedTimes): Row {
  const times = `${formatTime(fromMs)}${toMs > fromMs ? ` to ${formatTime(toMs)}` : ''}`;
  return { key: 'missed', cells: [times, <Badge state={isUnknown ? 'may have run' : 'missed'} />, '', '', ''] };
}

/** Plans the replacement of a peer as a voter, in all leader buckets of the cluster. */
import { waitAtMost } from '../../plumbing/async/abort.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { Leadership } from '../../model/consensus/leadership.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { formatPeerNames, isVoter, leavesMajority, type NamedPeer, type Survey } from '../cluster/survey.ts';
import { READ_VOTERS } from '../consensus/read-voters.ts';
import type { Caller } from '../define-operation.ts';
import { findOperation } from '../dispatcher.ts';
import { callHolder } from '../placement/peer-operation.ts';
import { type DecommissionStep, MAX_STEP_WAIT_MS } from './decommission-step.ts';
import { retry } from '../../plumbing/async/retry.ts';

/** How long an eviction waits for its voter changes. That is enough for an election. */
const MAX_EVICTION_WAIT_MS = 4_000;
const RETRY_MS = 100;

interface VoterChangeContext {
  readonly caller: Caller<'engine'>;
  readonly survey: Survey;
  readonly target: NamedPeer;
}

/**
 * Returns one step for each bucket in which the target votes. It changes nothing.
 * @throws RumeurError `INVALID_STATE` if one of the changes cannot succeed
 */
export async function planVoterChanges(context: VoterChangeContext): Promise<DecommissionStep[]> {
  const { survey, target } = context;
  const affected = [...survey.listLeaderBuckets()].filter(([stored, report]) => {
    if (report.voters.length === 0) return false;
    if (isVoter(report, target.id)) return true;
    // A running peer also stays until each of its other buckets has a leader. The election may need its vote,
    // and a quorum recovery may need its copy.
    return survey.getCopyState(target.id, stored) !== undefined;
  });
  for (const [stored, report] of affected) checkQuorum(survey, stored, report);
  const steps = await Promise.all(affected.map(([stored]) => planChange(context, stored)));
  return steps.flat();
}

/**
 * Replaces an evicted peer as a voter wherever that is possible now. It never rejects.
 * @returns the user's names of the buckets in which the peer may still be a voter
 */
export async function replaceEvictedVoter(context: VoterChangeContext): Promise<string[]> {
  const { survey, target } = context;
  const pending = new Set<BucketName>();
  const changes = [...survey.listLeaderBuckets()].map(async ([stored, report]) => {
    if (!isVoter(report, target.id)) return;
    // The leader gives this vote to the successor, once that peer has caught up.
    if (report.voters.some(({ id, state }) => id === target.id && state === 'replaced')) return;
    // The bucket stays in `pending` if the check or the change throws, or outlasts the wait below.
    pending.add(stored);
    checkQuorum(survey, stored, report);
    await changeWithRetries(context, stored);
    pending.delete(stored);
  });
  await waitAtMost(Promise.allSettled(changes), MAX_EVICTION_WAIT_MS);
  return [...pending].map(toUserName);
}

async function changeWithRetries(context: VoterChangeContext, stored: BucketName): Promise<void> {
  const deadline = performance.now() + MAX_EVICTION_WAIT_MS;
  const change = async (): Promise<void> => {
    const steps = await planChange(context, stored);
    for (const step of steps) await step.run();
  };
  await retry(change, { shouldRetry: (error) => error.retryable, delayMs: RETRY_MS, deadline });
}

function checkQuorum(survey: Survey, stored: BucketName, report: Leadership): void {
  const absent = survey.listAbsentVoters(stored, report);
  if (leavesMajority(report.voters.length, absent.length)) return;
  const bucket = toUserName(stored);
  throw new RumeurError(
    'INVALID_STATE',
    `bucket '${bucket}' has no quorum without ${formatPeerNames(absent)}`,
    {
      hint: `start the missing voters with their original data directories. Only if that data is lost for good, first run \`rumeur <config> voters ${bucket} --recover-quorum\``,
    },
  );
}

async function planChange(context: VoterChangeContext, stored: BucketName): Promise<DecommissionStep[]> {
  const { caller, target } = context;
  const bucket = toUserName(stored);
  const leadership = await readVoters(context, stored);
  if (!isVoter(leadership, target.id)) return [];
  if (leadership.nextVoters) {
    throw new RumeurError('CATCHING_UP', `the voters of '${bucket}' are changing`);
  }
  const voters = chooseVoters(context, stored, leadership);
  const ids = voters.map(({ id }) => id);
  return [
    {
      description: `change the voters of '${bucket}' to ${formatPeerNames(voters)}`,
      run: async () => caller.router.run(findOperation('setVoters'), caller, [ids], { bucket: stored }),
    },
  ];
}

async function readVoters({ caller, survey }: VoterChangeContext, stored: BucketName): Promise<Leadership> {
  try {
    const { value } = await callHolder(READ_VOTERS, caller, [], {
      bucket: stored,
      timeoutMs: MAX_STEP_WAIT_MS,
    });
    return value;
  } catch (thrown) {
    if (toRumeurError(thrown).code !== 'BUCKET_UNAVAILABLE') throw thrown;
    throw new RumeurError(
      'INVALID_STATE',
      `this peer has no link to a holder of bucket '${toUserName(stored)}'`,
      {
        hint: `run the command at a holder, or link to one with addPeer: ${formatPeerNames(survey.listServing(stored))}`,
        cause: thrown,
      },
    );
  }
}

/** Returns the new voters. A non-voter replaces the target, preferably one that is linked to the leader. */
function chooseVoters(
  { caller, survey, target }: VoterChangeContext,
  stored: BucketName,
  leadership: Leadership,
): NamedPeer[] {
  const { leader } = leadership;
  const bucket = toUserName(stored);
  const { engine } = caller.services;
  const assigned = engine.placement.listAssigned(stored);
  const spares = survey
    .listServing(stored)
    .filter(({ id }) => assigned.includes(id) && !isVoter(leadership, id))
    .sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  const voters: NamedPeer[] = leadership.voters.filter(({ id }) => id !== target.id);
  const linkedSpare = spares.find(({ id }) => !leader || survey.isLinked(id, leader.id));
  const replacement = linkedSpare ?? spares.find(({ id }) => engine.inspector.canDialOnDemand(id));
  if (replacement) voters.push(replacement);
  if (voters.length === 0) {
    throw new RumeurError('INVALID_STATE', `${target.name} is the last voter of bucket '${bucket}'`, {
      hint: 'first connect another permanent peer that stores this bucket on disk',
    });
  }
  const absent = survey.listAbsentVoters(stored, leadership).filter(({ id }) => id !== target.id);
  if (leavesMajority(voters.length, absent.length)) return voters;
  throw new RumeurError('INVALID_STATE', `bucket '${bucket}' would have no quorum without ${target.name}`, {
    hint: `first start or decommission the missing voters: ${formatPeerNames(absent)}`,
  });
}

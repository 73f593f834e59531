/** The checks of `doctor`. Each is a pure function from facts to findings. */
import { formatDuration, formatElapsed, formatList, formatSize } from '../../src/reporting/format.ts';
import { listBucketWarnings } from '../../src/reporting/health/bucket-checks.ts';
import { listConnectorProblems } from '../../src/reporting/health/connector-checks.ts';
import { runHealthCheck } from '../../src/reporting/health/health-checks.ts';
import { listNearLimits } from '../../src/reporting/health/limit-checks.ts';
import { describeCompleteness } from '../../src/reporting/format-completeness.ts';
import { isOffline, listNames, listRespondingPeers } from '../../src/reporting/health/peer-conditions.ts';
import { allowsUnauthenticated, isSecure } from '../../src/config/security-mode.ts';
import type { BucketWarning } from '../../src/contract/schemas/buckets.ts';
import type { ClusterPeer, ClusterStatus } from '../../src/contract/schemas/diagnostics.ts';
import type { PeerInfo, Status } from '../../src/contract/schemas/status.ts';
import { isBackupOverdue } from '../../src/contract/types/health.ts';
import { isLoopbackHost, isLoopbackUrl } from '../../src/model/base/address-checks.ts';
import {
  DNS_FIX,
  explainLinkFailure,
  isRefusal,
  type LinkFailure,
} from '../../src/model/links/link-failure.ts';
import type { DiskCheckup } from '../../src/services/diagnostics/measure-disk.ts';
import { formatFix } from '../format/link-failure.ts';
import { EXPIRY_WARNING_MS } from '../format/security.ts';
import { buildLocalUrl } from '../target-peer.ts';
import { CHECKS, type CheckName, type Finding, type ProblemCode, report, skip } from './findings.ts';
import type { DnsEntry, Facts, RunningFacts } from './gather-facts.ts';
import { HEALTH_FIXES } from '../../src/reporting/health/health-fixes.ts';
import {
  checkFlushTime,
  listSpeedProblems,
  type SpeedProblem,
} from '../../src/reporting/health/speed-checks.ts';

/** The minimum free space. A store that is larger than this needs as much free space as it uses. */
const MIN_FREE_BYTES = 128 * 2 ** 20;

const WARNING_CODES: Partial<Record<BucketWarning['code'], ProblemCode>> = {
  conflict: 'BUCKET_CONFLICT',
  unavailable: 'BUCKET_UNAVAILABLE',
};

/** Returns the findings in the order of `CHECKS`. A check without a finding has passed. */
export function diagnose(facts: Facts): Finding[] {
  const { running, command, now } = facts;
  const findings = [...checkConfig(facts)];
  if (running) findings.push(...checkRunning(running, now), ...checkConnectors(running.cluster, facts));
  else findings.push(...checkStopped(facts));
  const ordered = CHECKS.flatMap((name) => findings.filter(({ check }) => check === name));
  return ordered.map((finding) =>
    finding.fix ? { ...finding, fix: formatFix(finding.fix, command) } : finding,
  );
}

function* checkConfig({ local, configError, running, now }: Facts): Iterable<Finding> {
  if (configError) {
    yield report('CONFIG_INVALID', configError.message, configError.hint ?? 'correct the config');
  } else if (!local) {
    yield skip('config', 'the config file: run doctor with the config instead of a URL');
  }
  for (const warning of local?.variableWarnings ?? []) {
    yield report('VARIABLE_UNKNOWN', warning, 'correct or unset the variable');
  }
  for (const { setting, error, expiresAt } of local?.files ?? []) {
    if (error !== undefined) {
      yield report(
        'CONFIG_INVALID',
        `${setting}: ${error}`,
        'correct the path, permissions or content of the file',
      );
    }
    // A running peer reports the certificate that it serves.
    const isReportedByPeer = running !== undefined && setting === 'tls.certFile';
    if (!isReportedByPeer) {
      yield* checkExpiry(`the certificate in ${setting}`, setting, expiresAt, now);
    }
  }
  let isOpen = false;
  if (local) isOpen = allowsUnauthenticated(local.config) && !isLoopbackHost(local.config.host);
  else if (running?.status.insecure) isOpen = !isLoopbackUrl(running.status.url);
  if (isOpen) {
    yield report(
      'SECURITY_OFF',
      'any client that reaches the port can read and write all data',
      'set security.mode to "required"; docs/guides/security.md has the steps',
    );
  }
}

function* explainMissingStatus({ stopped, statusError }: Facts): Iterable<Finding> {
  const listenError = stopped?.listenError;
  const isPortFree = stopped !== undefined && !listenError;
  // A peer that rejects the caller is running, so its port is expected to be in use.
  const hasResponded = statusError?.code !== 'PEER_UNREACHABLE';
  const holdsOwnPort = listenError?.code === 'IN_USE' && hasResponded;
  if (listenError && !holdsOwnPort) {
    yield report(
      'PORT_UNAVAILABLE',
      `${listenError.message}; ${statusError?.message}`,
      listenError.hint ?? 'check "host" and "port"',
    );
  } else if (isPortFree) {
    yield report('PEER_NOT_RUNNING', 'the peer is not running', 'run `rumeur <config> start`');
  } else if (statusError) {
    yield report(
      'STATUS_UNAVAILABLE',
      statusError.message,
      statusError.hint ?? 'check that the peer is running',
    );
  }
}

function* checkStopped(facts: Facts): Iterable<Finding> {
  const { local, stopped, statusError } = facts;
  const { listenError, storeError, seeds = [], dns = [] } = stopped ?? {};
  yield* explainMissingStatus(facts);
  if (listenError?.code === 'IN_USE') {
    yield skip('disk', 'the store was not read, because a running peer may be using it');
  }
  if (storeError) yield report('DATA_DIR_UNUSABLE', storeError.message, storeError.hint ?? 'check "dataDir"');
  if (local && stopped) yield* checkDisk(local.config.name, stopped);
  if (local && stopped?.disk) yield* checkFlushTime(local.config.name, stopped.disk.flushMs).map(reportSpeed);
  yield* checkDns(dns);
  const config = local?.config;
  const ownUrl = config && isLoopbackHost(config.host) ? buildLocalUrl(config.host, config.port) : null;
  const ends = { ownUrl, isSecure: config && isSecure(config) };
  for (const { url, failure } of seeds) {
    if (failure) yield reportLink({ name: null, url }, explainLinkFailure(failure, { url, ...ends }));
  }
  const covered: CheckName[] = ['config'];
  if (stopped) covered.push('peer', 'dns', 'disk');
  else if (statusError) covered.push('peer');
  for (const check of CHECKS) {
    if (!covered.includes(check)) yield skip(check, 'the rest of this check needs a running peer');
  }
}

function* checkRunning(running: RunningFacts, now: number): Iterable<Finding> {
  const { cluster, status: own } = running;
  for (const code of Object.keys(HEALTH_FIXES) as (keyof typeof HEALTH_FIXES)[]) {
    const found = runHealthCheck(code, cluster);
    if (!found) continue;
    const finding = report(code, `${found.sentence}. ${found.detail}`, found.hint ?? HEALTH_FIXES[code]);
    yield { ...finding, severity: found.severity ?? finding.severity };
  }
  for (const { code, message, hint } of listBucketWarnings(cluster)) {
    yield report(WARNING_CODES[code] ?? 'BUCKET_PLACEMENT', message, hint);
  }
  yield* listSpeedProblems(cluster).map(reportSpeed);
  yield* checkLinks(running);
  yield* checkAddresses(cluster);
  yield* checkDns(own.dns ?? []);
  yield* checkVersions(cluster);
  yield* checkLimits(cluster);
  yield* checkDataLoss(own);
  for (const { name, status } of listRespondingPeers(cluster)) {
    const { checkup } = status;
    const findings = [
      ...checkDisk(name, checkup ?? {}),
      ...checkJwtKeys(name, checkup?.jwtKeys),
      ...checkExpiry(`the certificate of ${name}`, 'tls.certFile', checkup?.certificateExpiresAt, now),
    ];
    for (const finding of findings) yield { ...finding, peer: name };
  }
  const silent = cluster.peers.filter(({ status }) => !status);
  const unmeasured = cluster.peers.filter(({ status }) => !status?.checkup);
  const gaps = {
    clocks: silent,
    versions: silent,
    replication: silent,
    limits: silent,
    disk: cluster.peers.filter(({ status }) => !status?.checkup || status.checkup.diskUntested),
    certificates: unmeasured,
  };
  for (const [check, peers] of Object.entries(gaps)) {
    if (peers.length > 0) yield skip(check as CheckName, `no report from ${formatList(listNames(peers))}`);
  }
  if (cluster.peers.length === 1) {
    for (const check of ['network', 'clocks', 'replication'] as const) {
      yield skip(check, 'the peer knows no other peer');
    }
  }
  for (const [bucket, { leadership: raft }] of Object.entries(own.buckets)) {
    if (!raft?.leader || raft.warning === undefined) continue;
    // `VOTER_MISSING` already includes the warning if a voter is not up.
    if (raft.voters.every(({ state }) => state === 'up')) {
      yield report(
        'VOTERS_UNSAFE',
        `bucket ${bucket}: ${raft.warning}`,
        `change the voters with \`rumeur <config> voters ${bucket}\``,
      );
    }
  }
  yield* checkBackups(own);
}

const reportSpeed = ({ code, peer, sentence, detail, hint }: SpeedProblem): Finding => ({
  ...report(code, `${sentence}. ${detail}`, hint),
  peer,
});

const isBlocked = ({ status }: ClusterPeer): boolean => status?.eventLoop?.isBlocked === true;

function* checkLimits(cluster: ClusterStatus): Iterable<Finding> {
  for (const { usage, peers, message, hint } of listNearLimits(cluster)) {
    const code = usage >= 1 ? 'LIMIT_REACHED' : 'LIMIT_NEAR';
    yield report(code, `${formatList(peers)}: ${message}`, hint);
  }
}

function* checkJwtKeys(name: string, keys: Status['jwtKeys']): Iterable<Finding> {
  if (keys?.error === undefined) return;
  const fix = 'repair the key server or the key file of security.jwt; the peer retries without a restart';
  if (keys.count === 0) yield report('JWT_KEYS_MISSING', `${name} refuses every JWT: ${keys.error}`, fix);
  else yield report('JWT_KEYS_STALE', `${name} uses its last known keys for JWTs: ${keys.error}`, fix);
}

function* checkBackups({ backup, uptimeMs }: Status): Iterable<Finding> {
  if (!backup) {
    yield skip('backups', 'this peer has no "backup" setting');
    return;
  }
  const { lastError, ageMs } = backup;
  const fix =
    'correct the cause that the `backup-failed` events in the log name, and test with `rumeur <config> backup create <target>`';
  if (lastError) yield report('BACKUP_FAILED', `the last backup failed: ${lastError.message}`, fix);
  const age =
    ageMs === null ? 'no backup has succeeded yet' : `the last good backup is ${formatElapsed(ageMs)} old`;
  if (isBackupOverdue(backup, uptimeMs)) yield report('BACKUP_OVERDUE', age, fix);
  else if (ageMs === null) yield skip('backups', age);
}

function* checkConnectors(cluster: ClusterStatus, { local }: Facts): Iterable<Finding> {
  const { connectors = [] } = cluster;
  if (connectors === null) {
    yield skip('connectors', 'the peer cannot read the bucket "connectors"');
    return;
  }
  for (const { code, sentence, detail, hint } of listConnectorProblems(cluster)) {
    yield report(code, `${sentence}. ${detail}`, hint);
  }
  for (const name of Object.keys(local?.config.connectors ?? {})) {
    if (!connectors.some((status) => status.name === name)) {
      yield report(
        'CONNECTOR_STOPPED',
        `Connector ${name} is in the config, but has never run.`,
        'restart the peer if you have changed its config; otherwise read the `connector` events in its log',
      );
    }
  }
}

function* checkLinks({ cluster, peers, status: { refusedPeers = [] } }: RunningFacts): Iterable<Finding> {
  const silent = cluster.peers.filter(({ status }) => !status);
  const reported = new Set<string | null>();
  for (const { failure, ...peer } of peers) {
    const id = peer.id ?? peer.url;
    if (!failure) continue;
    const isSilent = silent.some((silentPeer) => silentPeer.id === id);
    // A peer that responds again has recovered since the last dial, unless it refuses the link.
    const isStillFailing = isSilent || isRefusal(failure);
    if (!isStillFailing) continue;
    reported.add(id);
    yield addCompleteness(reportLink(peer, failure), peer, cluster);
  }
  for (const { code, reason, ...peer } of refusedPeers) {
    // This peer has dialled the address, so the loop above has reported it.
    if (code !== 'CLUSTER_MISMATCH' || peers.some(({ url, failure }) => failure && url === peer.url)) {
      continue;
    }
    const fix =
      'run `doctor` at the peer that has dialled, which shows how to merge the clusters or keep them apart';
    yield reportLink(peer, { cause: code, message: reason, fix });
  }
  // No dial to these peers has failed: they are frozen, or only other peers dial them.
  for (const silentPeer of silent) {
    const { id, url, lastError: reason = 'no response', dialCode } = silentPeer;
    if (reported.has(id)) continue;
    // A peer whose id is unknown is listed under its URL.
    const peer = id === url ? undefined : id;
    const ends = { url, peer, ownUrl: null, isOffline: isOffline(cluster) };
    const failure = explainLinkFailure({ reason, ...(dialCode && { dialCode }) }, ends);
    yield addCompleteness(reportLink(silentPeer, failure), silentPeer, cluster);
  }
}

function addCompleteness(
  finding: Finding,
  { name, completeUpTo }: Pick<PeerInfo, 'name' | 'completeUpTo'>,
  { clock }: ClusterStatus,
): Finding {
  if (name === null || completeUpTo === undefined) return finding;
  return { ...finding, message: `${finding.message}; ${describeCompleteness(name, completeUpTo, clock)}` };
}

function reportLink(
  { name, url }: Pick<PeerInfo, 'name' | 'url'>,
  { cause, message, fix }: LinkFailure,
): Finding {
  const hasNameAndUrl = name && url && name !== url;
  const subject = hasNameAndUrl ? `${name} at ${url}` : (name ?? url);
  return { ...report(cause, `no link with ${subject}: ${message}`, fix), peer: name ?? url ?? '-' };
}

function* checkAddresses({ peers, self }: ClusterStatus): Iterable<Finding> {
  const names = new Map(peers.map(({ id, name }) => [id, name]));
  const blocked = new Set(peers.filter(isBlocked).map(({ id }) => id));
  const dials = peers.flatMap(({ id, name, status }) =>
    (status?.checkup?.dials ?? [])
      // A blocked event loop at either end makes a dial time out, whatever the address is.
      .filter(({ peer, dialCode }) => dialCode !== 'timeout' || !(blocked.has(id) || blocked.has(peer)))
      .map((dial) => ({ ...dial, from: name })),
  );
  for (const { id, name, status } of peers) {
    const failed = dials.filter(({ peer, error }) => peer === id && error !== undefined);
    const [firstFailure] = failed;
    if (!status || !firstFailure) continue;
    const { url, error, dialCode } = firstFailure;
    const dialers = failed.map(({ from }) => from);
    const message = `${formatList(dialers)} cannot dial ${name} at ${url}: ${error}`;
    const fix = `set "host" and "advertise" of ${name} to a reachable address, and open its port`;
    if (dialCode === 'nameUnknown') yield { ...report('DNS_FAILED', message, DNS_FIX), peer: name };
    else yield { ...report('ADDRESS_UNREACHABLE', message, fix), peer: name };
  }
  const dialled = new Set(dials.map(({ peer }) => peer));
  const dialable = peers.filter(({ status }) => status && !status.checkup?.temporary);
  const untried = dialable.filter(({ id }) => !dialled.has(id));
  const requirement = `that needs an advertised address and a link with ${names.get(self)}`;
  if (peers.length > 1 && untried.length > 0) {
    yield skip('network', `no peer dialled ${formatList(listNames(untried))}: ${requirement}`);
  }
}

function* checkDns(entries: readonly DnsEntry[]): Iterable<Finding> {
  for (const { name, addresses, error } of entries) {
    if (error !== undefined) yield report('DNS_FAILED', `${name}: ${error}`, DNS_FIX);
    else if (addresses.length === 0) yield skip('dns', `DNS has not answered for ${name} yet`);
  }
}

function* checkDataLoss({ name, disk }: Status): Iterable<Finding> {
  if (disk?.lostAt === undefined) return;
  yield report(
    'DATA_DIR_DELETED',
    `${name} found its data directory deleted at ${new Date(disk.lostAt).toISOString()}, and started empty`,
    'stop the program that deleted it. Unless other peers have the data, restore a backup. Then restart the peer',
  );
}

function* checkDisk(name: string, { disk, diskError }: DiskCheckup): Iterable<Finding> {
  if (diskError !== undefined) {
    yield report(
      'DATA_DIR_UNUSABLE',
      `${name} cannot write to its data directory: ${diskError}`,
      'check the disk, its free space and the permissions of "dataDir"',
    );
  }
  if (!disk) return;
  const neededBytes = Math.max(MIN_FREE_BYTES, disk.usedBytes);
  if (disk.freeBytes < neededBytes) {
    yield report(
      'DISK_LOW',
      `${name} has ${formatSize(disk.freeBytes)} of free disk space`,
      `remove other files or enlarge the disk, until ${formatSize(neededBytes)} are free`,
    );
  }
}

function* checkExpiry(
  subject: string,
  setting: string,
  expiresAt: number | undefined,
  now: number,
): Iterable<Finding> {
  const leftMs = (expiresAt ?? Infinity) - now;
  const fix = `renew the certificate and replace ${setting}; the peer loads it without a restart`;
  if (leftMs <= 0) {
    yield report('CERTIFICATE_EXPIRED', `${subject} expired ${formatElapsed(-leftMs)} ago`, fix);
  } else if (leftMs < EXPIRY_WARNING_MS) {
    yield report('CERTIFICATE_EXPIRING', `${subject} expires in ${formatDuration(leftMs)}`, fix);
  }
}

function* checkVersions(cluster: ClusterStatus): Iterable<Finding> {
  const up = listRespondingPeers(cluster);
  const protocols = up.flatMap(({ name, status }) => (status.protocol ? { name, ...status.protocol } : []));
  // Each peer supports a range of protocols. If any two ranges do not overlap, these two do not.
  const [oldest] = protocols.toSorted((a, b) => a.max - b.max);
  const [newest] = protocols.toSorted((a, b) => b.min - a.min);
  if (oldest && newest && oldest.max < newest.min) {
    yield report(
      'PROTOCOL_MISMATCH',
      `${oldest.name} supports protocol ${oldest.max} at most, but ${newest.name} needs ${newest.min}`,
      `roll back ${newest.name}, then upgrade one minor version at a time (docs/guides/deploy.md)`,
    );
  }
  const distinctVersions = new Set(up.map(({ status }) => status.version));
  const versions = [...distinctVersions].map((version) => {
    const peers = up.filter(({ status }) => status.version === version);
    return `${version} on ${formatList(listNames(peers))}`;
  });
  if (versions.length > 1) {
    yield report(
      'VERSIONS_DIFFER',
      `the peers run ${versions.join('; ')}`,
      'finish the upgrade, or roll it back (docs/guides/deploy.md)',
    );
  }
}

import type { Finding } from '../../../cli/doctor/findings.ts';
import type { ConfigInput } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { DEPENDS_ON_LOAD } from '../../tools/health-findings.ts';
import { cli, type Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';

export interface DoctorReport {
  readonly exitCode: number;
  readonly healthy: boolean;
  readonly passed: string[];
  readonly findings: Finding[];
  /** The sorted codes of the errors and warnings. */
  readonly codes: string[];
}

export async function runDoctor(
  target: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<DoctorReport> {
  const { code, stdout, stderr } = await cli([...target, 'doctor', '--json'], { env });
  if (stdout === '') throw new Error(stderr);
  const report = JSON.parse(stdout) as DoctorReport;
  const problems = report.findings.filter(({ severity }) => severity !== 'skipped');
  const codes = new Set(problems.map((problem) => problem.code));
  return { ...report, exitCode: code, codes: [...codes].sort() };
}

/** Waits until `doctor` reports exactly these codes, apart from those that depend on load. */
export function waitForCodes(peer: TestPeer | readonly string[], ...codes: string[]): Promise<DoctorReport> {
  const probe = async (): Promise<DoctorReport> => {
    const target = 'config' in peer ? [peer.config] : peer;
    const report = await runDoctor(target);
    const ignored = DEPENDS_ON_LOAD.filter((code) => !codes.includes(code));
    const found = report.codes.filter((code) => !ignored.includes(code));
    if (found.join() !== codes.toSorted().join()) throw new Error(JSON.stringify(report.findings));
    return report;
  };
  return eventually(`doctor reports [${codes.join()}]`, probe, { everyMs: 500, withinMs: 25_000 });
}

export const getFinding = ({ findings }: DoctorReport, code: string): Finding | undefined =>
  findings.find((finding) => finding.code === code);

/** Configures the peers `one` and `two`, which list each other. It does not start them. */
export async function configurePair(
  cluster: Cluster,
  first: Partial<ConfigInput> = {},
  second: Partial<ConfigInput> = {},
): Promise<[TestPeer, TestPeer]> {
  const [p1 = 0, p2 = 0] = await findFreePorts(2);
  return [
    cluster.configure('one', { port: p1, peers: [p2], ...first }),
    cluster.configure('two', { port: p2, peers: [p1], ...second }),
  ];
}

export const startAll = (peers: readonly TestPeer[]): Promise<unknown> =>
  Promise.all(peers.map((peer) => peer.start()));

import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DnsServer } from '../../integration/dns/dns-server.ts';
import { CertificateAuthority } from '../../tools/certificate-authority.ts';
import { eventually } from '../../tools/eventually.ts';
import { CLI, Cluster, NODE } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { findFaketimeLibrary, requireFaketime } from '../../tools/faketime.ts';
import { requireProgram } from '../../tools/programs.ts';
import { SmallDisk } from '../../tools/small-disk.ts';
import { configurePair, getFinding, startAll, waitForCodes } from '../../integration/doctor/helpers.ts';

let cluster: Cluster;
let disk: SmallDisk | undefined;
beforeEach(() => void (cluster = new Cluster()));
afterEach(async () => {
  await cluster.stop();
  disk?.unmount();
  disk = undefined;
});

test('reports the wrong clock and the slow disk of other peers', async () => {
  const ports = await findFreePorts(3);
  const configure = (name: string, i: number) =>
    cluster.configure(name, { port: ports[i] ?? 0, peers: ports });
  const good = configure('good', 0);
  const early = configure('early', 1);
  const slow = configure('slow', 2);
  early.env = { LD_PRELOAD: findFaketimeLibrary(), FAKETIME: '+20' };
  // With -D, the peer stays the direct child, so that killing it also ends strace.
  slow.launcher = [
    ...[requireProgram('strace'), '-D', '-f', '--seccomp-bpf', '-o', '/dev/null'],
    ...['-e', 'trace=fdatasync', '-e', 'inject=fdatasync:delay_exit=150000'],
  ];
  slow.env = { UV_USE_IO_URING: '0' };
  await startAll([good, early, slow]);
  const report = await waitForCodes(good, 'CLOCK_OFFSET', 'DISK_SLOW');
  expect(getFinding(report, 'CLOCK_OFFSET')?.message).toMatch(/^The clock of early is \d+ s ahead/);
  expect(report.findings.map(({ message }) => message)).toContainEqual(
    expect.stringMatching(/^The disk of slow is slow\. A flush takes \d+ ms/),
  );
}, 60_000);

const testWithDisk = SmallDisk.canMount() ? test : test.skip;
testWithDisk(
  'reports a small disk, and then a full disk',
  async () => {
    disk = SmallDisk.mount(8);
    const [one, two] = await configurePair(cluster, {}, { dataDir: join(disk.path, 'data') });
    await startAll([one, two]);
    const report = await waitForCodes(one, 'DISK_LOW');
    expect(getFinding(report, 'DISK_LOW')?.message).toMatch(/^two has .* MB/);
    disk.fill(0);
    await eventually('a write fails', async () => !(await two.call('set', 'k', 'x'.repeat(20_000))).ok);
    await eventually('doctor reports the full disk', async () =>
      (await one.cli('doctor')).stdout.includes('The disk of two is full'),
    );
  },
  60_000,
);

test('passes a secure cluster, and reports a certificate that expires or has expired', async () => {
  const write = (name: string, text: string): void => writeFileSync(join(cluster.folder, name), text);
  const authority = new CertificateAuthority(cluster.folder, 'ca');
  const install = (daysAgo: number): void => {
    const { cert, key } = authority.issue(daysAgo);
    write('cert.pem', cert);
    write('key.pem', key);
  };
  write('secret', 's'.repeat(40));
  install(0);
  const secure = { security: { mode: 'required' }, cluster: { secretFile: 'secret' } } as const;
  const tls = { certFile: 'cert.pem', keyFile: 'key.pem' };
  const [one, two] = await configurePair(cluster, secure, { ...secure, tls });
  await startAll([one, two]);
  await eventually('both directions are checked', async () => {
    const { passed } = await waitForCodes(one);
    return passed.includes('network') && passed.includes('certificates');
  });
  install(25);
  const report = await waitForCodes(one, 'CERTIFICATE_EXPIRING');
  expect(getFinding(report, 'CERTIFICATE_EXPIRING')?.message).toMatch(
    /^the certificate of two expires in [45] d/,
  );
  await two.kill();
  install(40);
  await waitForCodes(two, 'CERTIFICATE_EXPIRED', 'PEER_NOT_RUNNING');
}, 90_000);

test('reports names that do not resolve, at a stopped and at a running peer', async () => {
  const [dnsPort = 0, port = 0] = await findFreePorts(2);
  const dns = new DnsServer(cluster.folder, dnsPort);
  const peer = cluster.configure('one', {
    port,
    peers: [`dns:rumeur.default.svc:${port}`, 'gone.invalid:3001'],
  });
  peer.launcher = dns.launcher;
  const [program, ...words] = [...dns.launcher, NODE, CLI, peer.config, 'doctor'];
  const waitForFailures = (count: number): Promise<boolean> =>
    eventually(
      `doctor reports ${count} DNS failures`,
      () => {
        const { stdout } = spawnSync(program, words, { encoding: 'utf8' });
        if (stdout.match(/\(DNS_FAILED\)/g)?.length !== count) throw new Error(stdout);
        return true;
      },
      { everyMs: 500, withinMs: 30_000 },
    );
  try {
    await dns.serve([]);
    await waitForFailures(2);
    await peer.start();
    await waitForFailures(2);
    await dns.serve(['host-record=rumeur.default.svc.cluster.local,127.0.0.1']);
    await waitForFailures(1);
  } finally {
    await dns.stop();
  }
}, 120_000);

test('reports a failed backup, and a last good backup that is too old', async () => {
  const [p1 = 0, p2 = 0] = await findFreePorts(2);
  writeFileSync(join(cluster.folder, 'file'), '');
  const failing = cluster.configure('failing', { port: p1, backup: { to: 'file/backups' } });
  const working = cluster.configure('working', { port: p2, backup: { to: 'backups', everyMs: 2_000 } });
  await startAll([failing, working]);
  await waitForCodes(failing, 'BACKUP_FAILED');
  await eventually(
    'the backup passes',
    async () => (await waitForCodes(working)).passed.includes('backups'),
    { everyMs: 500 },
  );
  const later = ['-f', '+3d', NODE, CLI, working.config, 'doctor'];
  const { stdout } = spawnSync(requireFaketime(), later, { encoding: 'utf8' });
  // The peer measures the age, so the clock of the CLI does not matter.
  expect(stdout).toMatch(/^ok +backups$/m);

  const target = join(cluster.folder, 'backups');
  renameSync(target, `${target}-moved`);
  writeFileSync(target, '');
  const isOverdue = async (): Promise<boolean> => {
    const report = await working.cli('doctor');
    return /the last good backup is .* old \(BACKUP_OVERDUE\)/.test(report.stdout);
  };
  await eventually('the backup is overdue', isOverdue, { everyMs: 5_000, withinMs: 120_000 });
}, 180_000);

import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { S3 } from '@aws-sdk/client-s3';
import { eventually } from './eventually.ts';
import { findFreePorts } from './ports.ts';
import { requireProgram } from './programs.ts';
import { stopProcess } from './stop-process.ts';

const createIdentity = (name: string, actions: string[]): object => ({
  name,
  actions,
  credentials: [{ accessKey: `${name}-key`, secretKey: `${name}-s3cr3t` }],
});

/** A SeaweedFS server on loopback that requires authentication. It has one S3 bucket, `backups`. */
export class Seaweed {
  readonly #folder = mkdtempSync(join(tmpdir(), 'rumeur-s3-'));
  #child: ChildProcess | undefined;
  #url = '';

  /** Returns the `AWS_*` variables of a user. Only `admin` can create buckets, and `reader` cannot write. */
  variables(user: 'admin' | 'writer' | 'reader' = 'writer'): Record<string, string> {
    return {
      AWS_ENDPOINT_URL: this.#url,
      AWS_ACCESS_KEY_ID: `${user}-key`,
      AWS_SECRET_ACCESS_KEY: `${user}-s3cr3t`,
    };
  }

  async start(): Promise<void> {
    const config = join(this.#folder, 's3.json');
    const identities = [
      createIdentity('admin', ['Admin']),
      createIdentity('writer', ['Read', 'List', 'Write']),
      createIdentity('reader', ['Read', 'List']),
    ];
    writeFileSync(config, JSON.stringify({ identities }));
    const ports = await findFreePorts(8);
    const args = ['s3', 'master', 'volume', 'filer'].flatMap((part, i) => [
      `-${part}.port=${ports[2 * i]}`,
      `-${part}.port.grpc=${ports[2 * i + 1]}`,
    ]);
    args.push('-ip=127.0.0.1', `-dir=${this.#folder}`, '-s3', `-s3.config=${config}`, '-s3.port.iceberg=0');
    args.push('-master.peers=none', '-master.telemetry=false', '-master.volumeSizeLimitMB=64');
    args.push('-volume.max=32', '-volume.minFreeSpace=1MiB');
    args.push(...['filer', 's3'].map((part) => `-${part}.localSocket=${join(this.#folder, part)}.sock`));
    this.#child = spawn(requireProgram('weed'), [`-logdir=${this.#folder}`, 'server', ...args], {
      cwd: this.#folder,
      stdio: 'ignore',
    });
    this.#url = `http://127.0.0.1:${ports[0]}`;
    // SeaweedFS creates the bucket when an administrator writes to it.
    const admin = new S3({
      endpoint: this.#url,
      region: 'us-east-1',
      credentials: { accessKeyId: 'admin-key', secretAccessKey: 'admin-s3cr3t' },
    });
    await eventually(
      'SeaweedFS stores an object',
      () => admin.putObject({ Bucket: 'backups', Key: 'probe', Body: 'x'.repeat(9999) }),
      {
        withinMs: 90_000,
      },
    );
  }

  async stop(): Promise<void> {
    await stopProcess(this.#child, 'SIGKILL');
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

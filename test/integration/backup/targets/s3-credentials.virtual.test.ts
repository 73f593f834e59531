/** One server on loopback plays S3, the token service and the credential endpoint of a container. */
import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { cli } from '../../../tools/test-peer.ts';
import { setAwsVariables } from './aws-variables.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const EXPIRATION = '2999-01-01T00:00:00Z';
const CONTAINER_REPLY = {
  AccessKeyId: 'container',
  SecretAccessKey: 's',
  Token: 't',
  Expiration: EXPIRATION,
};
const ROLE_REPLY = `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
  <AccessKeyId>role</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>
  <Expiration>${EXPIRATION}</Expiration>
</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`;

const folder = mkdtempSync(join(tmpdir(), 'rumeur-credentials-'));
let url: string;
let authorization: string | undefined;
const server = createServer((request, response) => {
  authorization = request.headers.authorization;
  void text(request).then((body) => {
    if (request.url === '/container') {
      response.end(JSON.stringify(CONTAINER_REPLY));
    } else if (request.url?.startsWith('/bucket')) {
      response.end('<ListBucketResult/>');
    } else if (body.includes('WebIdentityToken=trusted')) {
      response.end(ROLE_REPLY);
    } else {
      response.writeHead(403).end('<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>');
    }
  });
});

beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  url = `http://localhost:${(server.address() as AddressInfo).port}`;
});
beforeEach(() => setAwsVariables({}));
afterAll(() => {
  server.close().closeAllConnections();
  rmSync(folder, { recursive: true });
});

function createFile(name: string, content: string): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

const list = (env: Record<string, string>) =>
  cli(['backup', 'list', 's3://bucket', '--json'], { env, cwd: folder });

const listAsServiceAccount = (token: string) =>
  list({
    AWS_ENDPOINT_URL: url,
    AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/backups',
    AWS_WEB_IDENTITY_TOKEN_FILE: createFile('token', token),
  });

test('uses the role of a service account', async () => {
  expect(await listAsServiceAccount('trusted')).toMatchObject({ code: 0, stderr: '' });
  expect(authorization).toContain('Credential=role/');
});

test('does not blame the bucket for a refused role', async () => {
  const { stdout, stderr } = await listAsServiceAccount('foreign');
  expect(stdout + stderr).toContain('cannot get credentials for s3://bucket/: AccessDenied');
});

test('uses container credentials', async () => {
  const env = { AWS_ENDPOINT_URL: url, AWS_CONTAINER_CREDENTIALS_FULL_URI: `${url}/container` };
  expect(await list(env)).toMatchObject({ code: 0, stderr: '' });
  expect(authorization).toContain('Credential=container/');
});

test('uses the keys and the region of a profile', async () => {
  const profile = '[profile shop]\naws_access_key_id=shop\naws_secret_access_key=s\nregion=eu-west-3\n';
  const env = { AWS_ENDPOINT_URL: url, AWS_PROFILE: 'shop', AWS_CONFIG_FILE: createFile('config', profile) };
  expect(await list(env)).toMatchObject({ code: 0, stderr: '' });
  expect(authorization).toMatch(/Credential=shop\/\d+\/eu-west-3\//);
});

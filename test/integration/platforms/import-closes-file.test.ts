import { expect, jest, test } from '@jest/globals';
import fs from 'node:fs';
import { join } from 'node:path';

const streams: fs.ReadStream[] = [];
function createReadStream(path: string): fs.ReadStream {
  const stream = fs.createReadStream(path);
  streams.push(stream);
  return stream;
}
jest.unstable_mockModule('node:fs', () => ({ ...fs, default: fs, createReadStream }));
const { CliSession } = await import('../../../cli/cli-session.ts');
const { parseCommand } = await import('../../../cli/command-parser-and-help.ts');
const { command } = await import('../../../cli/commands/import.ts');
const { PeerFixture } = await import('../../tools/peer-fixture.ts');

test('import closes a file that it reads twice, so that Windows can delete its folder', async () => {
  await using fixture = new PeerFixture();
  const peer = await fixture.openWith();
  const file = join(fixture.folder, 'data.json');
  fs.writeFileSync(file, `{ "truncated": "${'x'.repeat(500_000)}`);
  const { args, options, globals } = parseCommand('import', command, [file, '--url', peer.url]);
  const cliSession = fixture.track(new CliSession(undefined, globals, undefined));
  await expect(command.run({ arguments: args, options, cliSession })).rejects.toThrow();
  expect(streams.length).toBeGreaterThan(1);
  expect(streams.filter(({ destroyed }) => !destroyed).length).toBe(0);
});

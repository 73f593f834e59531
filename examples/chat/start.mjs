// Starts three copies of server.mjs. In production, your process manager does this.
import { fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';

const {
  CHAT_PORTS = '3041,3042,3043',
  CHAT_PEERS = '3051,3052,3053',
  CHAT_PASSWORD = 'gossip',
  CHAT_SECRET = randomBytes(32).toString('hex'),
} = process.env;

const servers = CHAT_PORTS.split(',').map((port, i) => {
  const name = `chat-${i + 1}`;
  const env = { ...process.env, CHAT_PEERS, CHAT_PASSWORD, CHAT_SECRET };
  const child = fork(new URL('server.mjs', import.meta.url), [name, port, CHAT_PEERS.split(',')[i]], { env });
  child.on('exit', (code, signal) => code === 0 || console.log(`${name} has exited (${signal ?? code}).`));
  return { name, port, child };
});

const stop = () => servers.forEach(({ child }) => child.kill());
process.on('SIGINT', stop).on('SIGTERM', stop);

const ready = Promise.all(servers.map(({ child }) => once(child, 'message')));
const exited = Promise.race(servers.map(({ child }) => once(child, 'exit')));

if (await Promise.race([ready.then(() => true), exited.then(() => false)])) {
  console.log(`\nThe chat is running. Log in with any name and the password "${CHAT_PASSWORD}".\n`);
  for (const { name, port, child } of servers) {
    console.log(`  ${name}  http://localhost:${port}  (to crash it: kill -9 ${child.pid})`);
  }
  console.log('\nPress Ctrl-C to stop.');
} else {
  console.error('The chat did not start. Is it already running? CHAT_PORTS and CHAT_PEERS set other ports.');
  process.exitCode = 1;
  stop();
}

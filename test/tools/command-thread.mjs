// Worker thread that loads the CLI once and then runs commands one after another. Reusing the thread saves
// time, because loading the CLI takes longer than running most commands.
import { Buffer } from 'node:buffer';
import { Readable, Writable } from 'node:stream';
import { parentPort, workerData } from 'node:worker_threads';

process.argv[1] = workerData.cli;
const { main } = await import(workerData.program);
const inherited = process.env;

const setStream = (name, stream) =>
  Object.defineProperty(process, name, { value: stream, configurable: true });

function collector(chunks) {
  return new Writable({
    write(chunk, _encoding, done) {
      chunks.push(chunk);
      done();
    },
  });
}

parentPort.on('message', ({ args, env, input }) => {
  const stdout = [];
  const stderr = [];
  setStream('stdin', Readable.from([Buffer.from(input)]));
  setStream('stdout', collector(stdout));
  setStream('stderr', collector(stderr));
  process.env = { ...inherited, ...env };
  const exit = new Promise((resolve) => (process.exit = resolve));
  void Promise.race([exit, main(args)]).then((code) => {
    // A long-running command such as `start` leaves its listeners on `process` when it fails. Remove them.
    process.removeAllListeners();
    parentPort.postMessage({
      code,
      stdout: Buffer.concat(stdout).toString(),
      stderr: Buffer.concat(stderr).toString(),
    });
  });
});

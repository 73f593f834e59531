import { AsyncLocalStorage } from 'node:async_hooks';
import { relative } from 'node:path';
import { TestEnvironment } from 'jest-environment-node';

/** The storages that the current test file has used. */
const storages = new Set();
const { run } = AsyncLocalStorage.prototype;
AsyncLocalStorage.prototype.run = function (...args) {
  storages.add(this);
  return run.apply(this, args);
};

export default class extends TestEnvironment {
  /** Set once the test file has taken a seed from seeds.ts. */
  #replayCommand;

  constructor(config, context) {
    super(config, context);
    const path = relative(config.projectConfig.rootDir, context.testPath);
    const script = process.env.RUMEUR_TEST === 'long' ? 'test:long' : 'jest';
    this.global.reportSeed = (seed) => {
      this.#replayCommand = `RUMEUR_SEED=${seed} npm run ${script} -- ${path}`;
    };
  }

  handleTestEvent({ name, test }) {
    if (name !== 'test_done' || test.errors.length === 0 || !this.#replayCommand) return;
    const message = `Repeat the random choices with: ${this.#replayCommand}`;
    test.errors.push({ message, stack: message });
  }

  /**
   * Jest creates an `AsyncLocalStorage` for each test file, and never disables it. Node.js 20 and 22 visit every
   * enabled storage for every promise, so each file would make all later files of its worker slower.
   */
  async teardown() {
    for (const storage of storages) storage.disable();
    storages.clear();
    await super.teardown();
  }
}

/** Operations of a leader bucket, beside etcd. */
import { buildDocument, checkDocument, checkSmallDocument, listKeys, SMALL_DOCUMENT } from '../fixtures.ts';
import { check, checkAtEnd, type Input, type Operation } from '../operation.ts';

const STRONG = { bucket: 'strong' };
/** A request of the gRPC client must fit in one frame. */
const VALUE_BYTES: Input = { unit: 'bytes', small: 100, large: 10_000 };

const toPath = (key: string): string => `/key/${key}?bucket=strong`;

const OPERATIONS: readonly Operation[] = [
  {
    name: 'leader get',
    input: VALUE_BYTES,
    async library(db, { prefix, size }) {
      await db.set(prefix, buildDocument(size), STRONG);
      return async () => checkDocument(await db.get(prefix, STRONG), size);
    },
    async http(http, { prefix, size }) {
      await http.send('PUT', toPath(prefix), buildDocument(size));
      return async () => {
        const { value } = await http.get(toPath(prefix));
        checkDocument(value, size);
      };
    },
    async etcd(etcd, { prefix, size }) {
      await etcd.set(prefix, buildDocument(size));
      return async () => checkDocument(await etcd.get(prefix), size);
    },
  },
  {
    name: 'leader set',
    input: VALUE_BYTES,
    library(db, workload) {
      const document = buildDocument(workload.size);
      const verify = async (key: string): Promise<void> =>
        checkDocument(await db.get(key, STRONG), workload.size);
      return checkAtEnd(workload, (key) => db.set(key, document, STRONG), verify);
    },
    http(http, workload) {
      const document = buildDocument(workload.size);
      const verify = async (key: string): Promise<void> => {
        const { value } = await http.get(toPath(key));
        checkDocument(value, workload.size);
      };
      return checkAtEnd(workload, (key) => http.send('PUT', toPath(key), document), verify);
    },
    etcd(etcd, workload) {
      const document = buildDocument(workload.size);
      const verify = async (key: string): Promise<void> => checkDocument(await etcd.get(key), workload.size);
      return checkAtEnd(workload, (key) => etcd.set(key, document), verify);
    },
  },
  {
    name: 'leader set and take',
    library: (db) => async (key) => {
      await db.set(key, SMALL_DOCUMENT, STRONG);
      checkSmallDocument(await db.take(key, STRONG));
    },
    etcd: (etcd) => async (key) => {
      await etcd.set(key, SMALL_DOCUMENT);
      checkSmallDocument(await etcd.take(key));
    },
  },
  {
    name: 'lock and unlock',
    library: (db) => (name) => db.locks.request(name, STRONG, (lock) => check(lock.name, name)),
    http: (http) => async (name) => {
      const path = `/locks/${name}?bucket=strong`;
      const { id } = await http.send('POST', path);
      const { released } = await http.send('DELETE', `${path}&id=${String(id)}`);
      check(released, true);
    },
    async etcd(etcd) {
      const lease = await etcd.grantLease();
      return async (name) => {
        const key = await etcd.lock(name, lease);
        check(key.startsWith(name), true);
        await etcd.unlock(key);
      };
    },
  },
  {
    name: 'transaction',
    input: { unit: 'keys', small: 2, large: 50 },
    library:
      (db, { size }) =>
      async (prefix, i) => {
        const keys = listKeys(prefix, size);
        await db.transaction(async (tx) => {
          const values = await tx.getMany(keys, STRONG);
          check(values.at(0), values.at(-1));
          for (const key of keys) tx.set(key, i, STRONG);
        });
      },
    etcd:
      (etcd, { size }) =>
      async (prefix, i) => {
        const entries = await etcd.getMany(listKeys(prefix, size));
        check(entries.at(0)?.value, entries.at(-1)?.value);
        check(await etcd.commit(entries.map((entry) => ({ ...entry, value: i }))), true);
      },
  },
];

export const CONSENSUS_OPERATIONS = OPERATIONS.map((operation): Operation => ({
  ...operation,
  buckets: ['strong'],
}));

import type { CurrentWrite } from '../../contract/types/explanation.js';
import { checkKey } from '../../contract/values.js';
import type { Handler } from '../../contract/operation.js';
import type { Options } from '../../contract/options.js';
import { soon } from '../../contract/maybe-promise.js';
import { listedValue } from '../../contract/json-text.js';
import { bucketOf } from '../kv/handlers.js';

export const explain: Handler = ({ service }, [key], options) => {
  checkKey(key);
  return soon(
    service.diagnostics.explain(bucketOf(options), key, options.maxValueBytes),
    ({ writes, ...about }) => ({
      value: { ...about, writes: writes.map((write) => shown(write, options)) },
    }),
  );
};

const shown = ({ value, ...about }: CurrentWrite, options: Options): object =>
  value === null
    ? { deleted: true, ...about }
    : { ...(about.omitted === undefined && listedValue(value, options)), ...about };

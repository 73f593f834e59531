import type { StandingWrite } from '../explanation.js';
import { checkKey } from '../values.js';
import type { Handler } from './operation.js';
import type { Options } from './options.js';
import { soon } from '../soon.js';
import { listedValue } from './json-text.js';
import { bucketOf } from './data.js';

export const explain: Handler = ({ service }, [key], options) => {
  checkKey(key);
  return soon(service.explain(bucketOf(options), key, options.maxValueBytes), ({ writes, ...about }) => ({
    value: { ...about, writes: writes.map((write) => shown(write, options)) },
  }));
};

const shown = ({ value, ...about }: StandingWrite, options: Options): object =>
  value === null
    ? { deleted: true, ...about }
    : { ...(about.omitted === undefined && listedValue(value, options)), ...about };

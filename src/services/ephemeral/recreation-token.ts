/**
 * A `restoreToken` lets the owner of an ephemeral value write it again over another connection. It is not
 * signed, because a forged token can do no more than a plain `set`.
 */
import type { SetResult } from '../../contract/types/options.ts';
import type { Version } from '../../model/renewals-and-invalidations.ts';
import { stampFromText, stampToText } from '../../model/timestamp.ts';
import { dotFromText, dotToText, isDotText } from '../../model/vector/dot.ts';
import { invalidArgument } from '../../model/base/errors.ts';

export interface RecreationToken {
  /** The stored name. A bucket that is deleted and created again has another one. */
  readonly bucket: string;
  /** The application's own write. In a conflict, a recreation is ordered by this write's version. */
  readonly original: Version;
  /** The original write, or its latest recreation. */
  readonly lastWrite: Version;
}

/** @param original the write of the application, if `written` is a recreation */
export function formatRecreationToken(bucket: string, written: SetResult, original?: Version): string {
  const last = `${written.timestamp}:${written.version}`;
  const first = original ? `${stampToText(original.stamp)}:${dotToText(original)}` : last;
  return `${bucket}~${first}~${last}`;
}

/** @throws RumeurError `ARGUMENT_INVALID` */
export function parseRecreationToken(text: string): RecreationToken {
  const [bucket = '', first = '', last = ''] = text.split('~');
  return { bucket, original: parseWrite(first), lastWrite: parseWrite(last) };
}

function parseWrite(text: string): Version {
  const [timestamp = '', dot = ''] = text.split(':');
  const stamp = stampFromText(timestamp);
  if (stamp !== undefined && isDotText(dot)) return { ...dotFromText(dot), stamp };
  throw invalidArgument('option "restores" must be the "restoreToken" from the reply to an ephemeral set');
}

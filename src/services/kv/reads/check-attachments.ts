import { measureDepth } from '../../../contract/key-value-validation.ts';
import { JsonText } from '../../../contract/value-codec.ts';
import { RumeurError } from '../../../model/base/errors.ts';

/** Socket.IO clients accept at most this many binary attachments in one message. */
const MAX_ATTACHMENTS = 10;
/** They accept 100 levels of nesting in a message with attachments. The reply itself uses three. */
const MAX_DEPTH_WITH_ATTACHMENTS = 97;

/** Refuses a reply that would make a Socket.IO client close its connection. */
export function checkAttachments(siblings: readonly unknown[]): void {
  const attachments = siblings.filter((sibling) => sibling instanceof Uint8Array).length;
  if (attachments === 0) return;
  const hint = 'read them with the library, or replace them all by writing without a context';
  if (attachments > MAX_ATTACHMENTS) {
    throw new RumeurError('TOO_LARGE', `the key has more than ${MAX_ATTACHMENTS} binary siblings`, {
      hint,
    });
  }
  const isTooDeep = (sibling: unknown): boolean =>
    sibling instanceof JsonText && measureDepth(sibling.text) > MAX_DEPTH_WITH_ATTACHMENTS;
  if (siblings.some(isTooDeep)) {
    const message = `the key has a binary sibling, and one nested deeper than ${MAX_DEPTH_WITH_ATTACHMENTS} levels`;
    throw new RumeurError('TOO_LARGE', message, { hint });
  }
}

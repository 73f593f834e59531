import type { RowChange } from '../../contract/types/events.js';

/**
 * What a change tells of its key: of sets the member, of everything else the value, or that there is none any more.
 * @param show tells of a stored value
 */
export function formatChangeContent(
  { value, siblings, member, expiresAt, tags }: RowChange,
  show: (value: string) => object,
): object {
  if (member) return { member: member.name, added: member.added };
  if (value === null) return { deleted: true };
  if (tags) return { ...show(value), ...(expiresAt !== undefined && { expiresAt }), tags };
  if (expiresAt !== undefined) return { ...show(value), expiresAt };
  return siblings === undefined ? show(value) : { ...show(value), siblings };
}

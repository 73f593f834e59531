/** A page skips at most 32 newly found blocks of removed members, and 4,000 further ones. These are more. */
export const MANY_MEMBERS = Array.from({ length: 21_500 }, (_, i) => String(i).padStart(5, '0'));

/** Adding and removing these members changes every block, so that the next scan must find them all again. */
export const MEMBERS_OF_EACH_BLOCK = MANY_MEMBERS.filter((_, i) => i % 200 === 0);

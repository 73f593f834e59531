/**
 * A spreadsheet computes a cell that starts like a formula, even in quotes. An apostrophe before it keeps it text
 * (https://owasp.org/www-community/attacks/CSV_Injection). Such a cell also gets one if it already starts with
 * apostrophes, so that the escape can be undone. The option of Papa Parse does not do that.
 */
const FORMULA = /^'*(?:[\t\r]|\s*[=+\-@＝＋－＠])/;
const NEGATIVE_NUMBER = /^-\d+(?:[.,]\d+)?(?:e[+-]?\d+)?$/i;

const needsEscape = (text: string): boolean => FORMULA.test(text) && !NEGATIVE_NUMBER.test(text);

export const escapeFormula = (text: string): string => (needsEscape(text) ? `'${text}` : text);

export const unescapeFormula = (cell: string): string =>
  cell.startsWith("'") && needsEscape(cell.slice(1)) ? cell.slice(1) : cell;

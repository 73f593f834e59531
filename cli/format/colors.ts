import { isatty } from 'node:tty';
import { styleText } from 'node:util';

const { NO_COLOR, FORCE_COLOR, TERM } = process.env;
const isWanted = !NO_COLOR && (Boolean(FORCE_COLOR) || TERM !== 'dumb');
/** The check of `styleText` is not used, because FORCE_COLOR would then colour the output that scripts read. */
const hasColors = isatty(1) && isWanted;

function createStyle(format: Parameters<typeof styleText>[0]): (text: string) => string {
  return (text) => (hasColors ? styleText(format, text, { validateStream: false }) : text);
}

/** Styles for stdout. They apply only if it is a terminal. */
export const colors = {
  bold: createStyle('bold'),
  dim: createStyle('dim'),
  red: createStyle('red'),
  yellow: createStyle('yellow'),
  green: createStyle('green'),
  cyan: createStyle('cyan'),
  blue: createStyle('blue'),
  magenta: createStyle('magenta'),
};

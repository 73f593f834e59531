/** The package version. It is hard-coded because bundled code cannot read this package's package.json. */
export const VERSION = '0.2.0';

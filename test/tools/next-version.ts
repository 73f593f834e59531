/** The version that the tests in `system/stacks` install. It is no development dependency, because of its size. */
export const NEXT_VERSION = '16.5.3';

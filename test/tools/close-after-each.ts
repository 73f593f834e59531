import { afterEach } from '@jest/globals';

interface Closable {
  close(): Promise<void>;
}

/** Returns a function that tracks a resource. After each test, the tracked resources close, newest first. */
export function closeAfterEach(): <T extends Closable>(resource: T) => T {
  const opened: Closable[] = [];
  afterEach(async () => {
    for (const resource of opened.splice(0)) await resource.close();
  });
  return (resource) => {
    opened.unshift(resource);
    return resource;
  };
}

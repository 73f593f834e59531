import { expect, test } from '@jest/globals';
import { startEvents } from '../../tools/events-server.ts';
import { connect } from '../../tools/socket-client.ts';

test('a stopping peer refuses a WebSocket with 503, so that a load balancer tries another peer', async () => {
  const server = await startEvents();
  try {
    await server.events.close();
    const refusal = await connect(server.url, { transports: ['websocket'] }).catch((error: unknown) => error);
    expect(refusal).toHaveProperty('description.message', 'Unexpected server response: 503');
  } finally {
    await server.stop();
  }
});

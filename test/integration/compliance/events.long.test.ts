import { startEvents } from '../../tools/events-server.js';
import { describeBadInput } from './events-bad-input.suite.js';
import { describeEvents } from './events.suite.js';

describeEvents('a service in memory', startEvents);
describeBadInput('a service in memory', startEvents);

/** The suites share one file, so that Jest loads the engine once. */
import './access.suite.ts';
import './keys.suite.ts';
import './limits.suite.ts';
import './operations.suite.ts';
import './refresh.suite.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

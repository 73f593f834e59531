/** The suites share one file, so that Jest loads the engine once. */
import './access.suite.js';
import './keys.suite.js';
import './limits.suite.js';
import './operations.suite.js';
import './refresh.suite.js';

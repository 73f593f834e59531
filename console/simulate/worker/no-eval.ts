import * as z from 'zod';

// Else Zod tries `eval` as the core makes its schemas, and the content security policy reports that.
z.config({ jitless: true });

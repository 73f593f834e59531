import type { VNode } from 'preact';
import type { PageProps } from '../base/page.js';

export const SimulatePage = (_: PageProps): VNode => <h1>Simulate</h1>;

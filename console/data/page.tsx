import type { VNode } from 'preact';
import type { PageProps } from '../base/page.js';

export const DataPage = (_: PageProps): VNode => <h1>Data</h1>;

import { createRenderId } from '../lib/render.js';

export async function getStaticProps() {
  if (process.env.NEXT_PHASE === 'phase-production-build') return { notFound: true };
  return { props: { text: await createRenderId() } };
}

export default function Page({ text }) {
  return text;
}

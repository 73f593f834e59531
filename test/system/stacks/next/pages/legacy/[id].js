import { createRenderId } from '../../lib/render.js';

export const getStaticPaths = () => ({ paths: ['/legacy/1'], fallback: false });
export const getStaticProps = async () => ({ props: { text: await createRenderId() } });

export default function Page({ text }) {
  return text;
}

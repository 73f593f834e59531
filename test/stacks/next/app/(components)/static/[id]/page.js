import { load } from '../../load.js';

export const generateStaticParams = () => ['kept', 'path', 'tag', 'stale'].map((id) => ({ id }));

export default async function Page({ params }) {
  const { id } = await params;
  return load(`/static/${id}`);
}

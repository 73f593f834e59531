import { load } from '../../load.js';

// Next.js embeds the data of the first page in the fallback shell, where no cache handler can expire it.
export const generateStaticParams = () => ['kept', 'path', 'tag', 'stale', 'copied'].map((id) => ({ id }));

export default async function Page({ params }) {
  const { id } = await params;
  return load(`/static/${id}`);
}

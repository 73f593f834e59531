export default async function regenerate(request, response) {
  await response.revalidate(request.body);
  response.end();
}

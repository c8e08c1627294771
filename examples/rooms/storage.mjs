// Stores documents in the key-value store. Only the owner that loaded a document last can save it.
export async function load(kv, name, fence) {
  const { value, keyVersion } = await kv.read(`fences/${name}`)
  if (value && BigInt(Buffer.from(value).toString()) > fence) throw new Error(`${name} has a newer owner`)
  await kv.put(`fences/${name}`, String(fence), { ifVersion: keyVersion }) // from now on, earlier owners cannot save
  return (await kv.get(`documents/${name}`))?.value
}

export async function save(kv, name, fence, value) {
  await kv.transaction([{ key: `fences/${name}`, value: String(fence) }], [{ key: `documents/${name}`, value }])
}

/**
 * Detects misspelt message fields in a student's Raft. They read as undefined, so the grader would otherwise blame logic that is
 * correct.
 */

/** The field of `fields` that differs from the missing `name` only by case, underscores, one letter or two swapped letters. */
export function similarField(fields: object, name: string): string | undefined {
  const plain = (text: string): string => text.toLowerCase().replaceAll('_', '')
  if (Object.hasOwn(fields, name) || name.length < 4) return undefined
  return Object.keys(fields).find((field) => isOneTypoApart(plain(field), plain(name)))
}

/** Reports reads of misspelt fields. Only a read of a missing field reaches the prototype. */
export function watchSpelling(fields: object, report: (advice: string) => void): void {
  const get = (target: object, name: string | symbol): unknown => {
    const field = typeof name === 'string' && similarField(fields, name)
    if (field) report(`Check the spelling: the code reads ${name}, but the message has ${field}`)
    return Reflect.get(target, name)
  }
  Object.setPrototypeOf(fields, new Proxy({}, { get }))
}

function isOneTypoApart(one: string, other: string): boolean {
  let at = 0
  while (at < one.length && one[at] === other[at]) at++
  const [a, b] = [one.slice(at), other.slice(at)]
  return a.slice(1) === b.slice(1) || a.slice(1) === b || a === b.slice(1) || a === b.charAt(1) + b.charAt(0) + b.slice(2)
}

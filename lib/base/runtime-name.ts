/** Names the JavaScript runtime in a message about what it lacks. */
export function runtimeName({ deno, bun }: NodeJS.Dict<string> = process.versions): string {
  return deno !== undefined ? `Deno ${deno}` : bun !== undefined ? `Bun ${bun}` : 'this runtime'
}

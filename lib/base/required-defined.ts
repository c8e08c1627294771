/** Like `Required`, but the members also lose `undefined`, which options accept. */
export type RequiredDefined<T> = { [Key in keyof T]-?: Exclude<T[Key], undefined> }

export function withoutUndefined<T extends object>(options: T): { [Key in keyof T]: Exclude<T[Key], undefined> } {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined)) as never
}

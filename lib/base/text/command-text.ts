/** Quotes a command for a shell. */
export function commandText(args: readonly string[]): string {
  return args.map((arg) => (/^[\w@%+=:,./-]+$/.test(arg) ? arg : `'${arg.replaceAll("'", "'\\''")}'`)).join(' ')
}

/** Quotes a local path for a suggested command. Windows' cmd.exe knows only double quotes, and a backslash needs none there. */
export function pathArgument(path: string): string {
  if (!/^[a-z]:\\/i.test(path)) return commandText([path])
  return /^[\w:.\\-]+$/.test(path) ? path : `"${path}"`
}

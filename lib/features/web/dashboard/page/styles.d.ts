/** The scripts in lazy/ import styles as text. */
declare module '*.css' {
  const text: string
  // biome-ignore lint/style/noDefaultExport: esbuild's text loader has no other export
  export default text
}

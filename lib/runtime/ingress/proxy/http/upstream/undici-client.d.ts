/**
 * Types for importing undici's `Client` alone. The package's entry point would load all of `fetch`, and set the global dispatcher
 * of the process.
 */
declare module 'undici/lib/dispatcher/client.js' {
  // biome-ignore lint/style/noDefaultExport: the module is CommonJS
  export { Client as default } from 'undici'
}

// Loaded before each file of tests. Tap follows every promise through an async hook, only to name the test that an uncaught error
// belongs to. That costs up to half of a file's time. Without the hook such an error still fails the file, and its stack is shown.
require('node:async_hooks').createHook = () => ({ enable() {}, disable() {} })
require('node:module').syncBuiltinESMExports()

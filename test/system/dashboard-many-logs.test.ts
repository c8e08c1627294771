import { testLogPage } from './log-page.js'

testLogPage(100_000)

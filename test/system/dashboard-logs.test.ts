import { testLogPage } from './log-page.js'

testLogPage(2_000)

/** Tests the dashboard's log page in a browser, with 100,000 log lines. */
import { testLogPage } from './log-page.js'

testLogPage(100_000)

/** Tests the dashboard's log page in a browser, with 2,000 log lines. */
import { testLogPage } from './log-page.js'

testLogPage(2_000)

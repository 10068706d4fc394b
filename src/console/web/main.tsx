// Entry of the console pages: theme, language, address, then who is logged in; draws into #app. Loaded by index.html.
//
// Map (made by `make docs`):
//   lib/accounts.ts            MQTT users, groups and roles: REST types, and conversion to and from name lists in forms
//   lib/answers.ts             Translates gateway messages into Chinese
//   lib/api.ts                 REST API client and login state
//   lib/bars.ts                A distribution as bars, one per bucket, from the first non-empty bucket to the last
//   lib/binary.ts              Payloads that are CBOR or MessagePack, as JSON text
//   lib/bridgedoc.ts           Converts between a bridge's document and form state, and maps problems to fields
//   lib/bytes.ts               Payloads and frames as bytes: base64, hex, text, JSON
//   lib/chinese.ts             The texts of the pages in Chinese, by the English ones
//   lib/chineseadmin.ts        The texts of what admins set up, in Chinese: connections of bridges, TLS, certificates
//   lib/chineseanswers.ts      What the gateway answers, in Chinese: refusals, problems of fields, steps of a test
//   lib/chinesebridges.ts      The texts of the pages for bridges and rules in Chinese
//   lib/chinesekeys.ts         The descriptions of all configuration keys in Chinese
//   lib/chinesekeysaddons.ts   The descriptions of the keys of LDAP and Sparkplug in Chinese, by their English text
//   lib/chinesekeysbridges.ts  The descriptions of configuration keys in Chinese, by the English ones
//   lib/chinesekeysbroker.ts   The descriptions of configuration keys in Chinese, by the English ones: listeners
//   lib/chinesekeysproxy.ts    The descriptions of configuration keys in Chinese, by the English ones: the proxy
//   lib/chinesepast.ts         The texts of what looks back, in Chinese: recording, events, charts of the past
//   lib/chinesesparkplug.ts    The texts of the Sparkplug page and preview in Chinese
//   lib/delayed.ts             Requests that follow what the user types
//   lib/form.ts                The state of a form: its values
//   lib/format.ts              Human-readable numbers, sizes and times
//   lib/formdoc.ts             Helpers shared by both bridge forms: other keys as JSON, and problems by field
//   lib/frame.ts               Splits a bridge frame into topic, delimiter and payload
//   lib/history.ts             Metric history and past events, prepared for the charts
//   lib/jsonleaves.ts          The leaf values of a JSON document by path, for showing changes and plotting numbers
//   lib/keep.ts                Whether console changes are written to tidegate.d, so that they survive a restart
//   lib/live.ts                Server-sent events for the pages
//   lib/rates.ts               Counters over time as rates: a bounded series of samples for charts
//   lib/remotedoc.ts           Converts between an MQTT bridge's document and form state, and maps problems to fields
//   lib/route.ts               Hash routing: the part of the URL after "#/" selects the page
//   lib/ruledoc.ts             Converts between a rule's document and form state, and maps problems to fields
//   lib/settings.ts            Compares the effective configuration with its defaults, key by key
//   lib/store.ts               An observable value
//   lib/templates.ts           Named message templates, stored in the browser
//   lib/theme.ts               The theme: light, dark or the system setting
//   lib/tlsdoc.ts              Converts between an MQTT bridge's TLS keys and form state
//   lib/topicfilter.ts         Client-side validation of topic filters (MQTT 5.0 section 4.7)
//   lib/topictree.ts           Topics and topic filters as a tree of levels, with the traffic of each level
//   lib/tracks.ts              The rules and counters of any kind of bridge, by direction
//   lib/types.ts               Types of the REST API's documents, limited to the fields the pages show
//   lib/userproperties.ts      Converts "name: value" lines in a form to the REST API's User Properties
//   lib/words.ts               The language of the pages
//   pages/bridgedialog.tsx     The dialog for adding or editing a bridge: NNG (bridgeform.tsx) or MQTT (remoteform.tsx)
//   pages/bridgeform.tsx       The form for an NNG bridge: addresses and rules, each rule with a tester
//   pages/bridgeframe.tsx      Parts shared by all bridge forms: rule list, other keys, errors and buttons
//   pages/bridges.tsx          Bridges page: flow diagrams with live rates; add, edit, switch, remove
//   pages/certificates.tsx     Overview alerts for certificates that are expired
//   pages/clients.tsx          Clients page: search, sorting, paging, details and disconnect
//   pages/configuration.tsx    Configuration page: each effective value with its default and description
//   pages/connectiontest.tsx   Test connection: step-by-step results of connecting to a bridge's peer
//   pages/events.tsx           Events page: the event history across restarts, with filters, paging and export
//   pages/lastvalue.tsx        A topic's last message: payload, changed JSON values and a chart of one number
//   pages/log.tsx              Log page: recent and live lines, filtered by level and text
//   pages/login.tsx            Login by user and password, or by token if the gateway accepts tokens
//   pages/messages.tsx         Messages page: a live view of topic filters, with export
//   pages/mqttdialogs.tsx      Dialogs for adding or editing an MQTT user, group or role
//   pages/mqttusers.tsx        MQTT users page: users, groups, roles and default access
//   pages/overview.tsx         Overview page: current and recent traffic, gateway health, bridges and recent events
//   pages/proxy.tsx            Proxy page: pools with server health, routes, and draining servers
//   pages/publish.tsx          The publish form, with all MQTT 5 publisher properties and browser-stored templates
//   pages/recording.tsx        Recording: what is recorded, messages of the past by topic filter and time
//   pages/remoteform.tsx       The form for a bridge to a remote broker: address, credentials and rules
//   pages/replays.tsx          Starts a replay of the recording page's selection and lists running and finished replays
//   pages/requestfields.tsx    Form fields for the rules of a req bridge and the topics of a rep bridge
//   pages/ruleform.tsx         The form for a rule: source, expressions, destination, and a test of the draft
//   pages/rules.tsx            Rules page: each rule's source, condition, output, destination and counters
//   pages/ruletester.tsx       Dry run of a bridge rule on one message or frame, shown byte by byte
//   pages/ruletrial.tsx        Dry run of a rule on a sample or on a few seconds of live messages
//   pages/security.tsx         Security page: authentication and authorization per listener, permission check
//   pages/sparkplug.tsx        Sparkplug: edge nodes and devices with their state
//   pages/tlsfields.tsx        The TLS fields of a bridge to a remote broker: CA, certificate and key
//   pages/topicdetail.tsx      Details of one topic: traffic, retained value and subscribers
//   pages/topichistory.tsx     A topic's recorded messages, and a chart of one numeric field
//   pages/topics.tsx           Topics page: traffic, retained messages and subscriptions in one tree, with branch rates
//   pages/webusers.tsx         Security page: listing, adding, editing and removing console and API users
//   site/search.ts             Client-side search for the documentation site
//   site/words.ts              Tokenizer and ranking of the documentation search
//   ui/chart.tsx               A time-series chart, drawn by uPlot on a canvas
//   ui/flow.tsx                A bridge's flow diagram with live rates: MQTT side
//   ui/form.tsx                Parts that the console's forms share: saving, the dialog footer, and fields that recur
//   ui/framebytes.tsx          A frame byte by byte, each in the colour of its part
//   ui/histogram.tsx           A histogram of durations, with a text alternative for each bar
//   ui/icons.tsx               The console's icons: strokes on a 24 by 24 grid, in the text colour
//   ui/identifier.tsx          A long name on one line, truncated in the middle, with a tooltip and a copy button
//   ui/keepcheck.tsx           The checkbox for keeping changes; hidden if they cannot be kept
//   ui/parts.tsx               Basic components of all pages: buttons, badges, fields, panels, notices
//   ui/payload.tsx             A message payload, in the best-fitting or user-selected format
//   ui/shell.tsx               The app shell: header with switches, navigation and the current page, or the login page
//   ui/sparkplug.tsx           Sparkplug B metrics as a table, and one message decoded
//   ui/switches.tsx            The switches for theme and language, in the page header and on the login page
//   ui/table.tsx               A table with a row of column headings; the children are the rows of its body
//   ui/toast.tsx               Toast notifications for successes and failures
import { render } from 'preact';
import 'uplot/dist/uPlot.min.css';
import './style.css';
import { whoAmI } from './lib/api.ts';
import { startRoute } from './lib/route.ts';
import { startTheme } from './lib/theme.ts';
import { language } from './lib/words.ts';
import { App } from './ui/shell.tsx';

startTheme();
startRoute();
document.documentElement.lang = language.get();
const root = document.getElementById('app');
if (root !== null) render(<App />, root);
whoAmI().catch(() => {});

// The console, a Preact application that runs in the browser and uses only the REST API. This file applies theme and
// language, asks who is logged in, and draws into #app of index.html. Begin with a page in pages/. They share the
// components in ui/, and reach the gateway through lib/api.ts.
import { render } from 'preact';
import { whoAmI } from './lib/api.ts';
import { ignoreDoubleClicks } from './lib/clicks.ts';
import { startRoute } from './lib/route.ts';
import { startTheme } from './lib/theme.ts';
import { language } from './lib/words.ts';
import { App } from './ui/shell.tsx';
import 'uplot/dist/uPlot.min.css';
import './style.css';

startTheme();
startRoute();
ignoreDoubleClicks();
document.documentElement.lang = language.get();
const root = document.getElementById('app');
if (root !== null) render(<App />, root);
whoAmI().catch(() => {});

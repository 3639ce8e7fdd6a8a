/** Starts the console. The whole page is rendered again after each poll, and whenever its state or address changes. */
import { type ComponentChildren, Fragment, h, options, render } from 'preact';
import { escapeControls } from '../../client/listing/escape.ts';
import { pollForever } from './poll.ts';
import { onChange } from './redraw.ts';
import { App } from './views/app.tsx';

function escapeChildren(children: ComponentChildren, kept: string): ComponentChildren {
  if (Array.isArray(children)) return children.map((child) => escapeChildren(child, kept));
  return typeof children === 'string' ? escapeControls(children, kept) : children;
}

// Preact inserts strings as text, but a name could still reorder the text around it with control characters. They are
// escaped here, so that no view can forget it. Only `pre` keeps line breaks.
options.vnode = ({ type, props }) => {
  if (typeof type !== 'string' && type !== Fragment) return;
  if ('children' in props) props.children = escapeChildren(props.children, type === 'pre' ? '\n\t' : '');
  if ('title' in props) props.title = escapeChildren(props.title as ComponentChildren, '');
};

onChange(() => render(h(App, null), document.body));
await pollForever();

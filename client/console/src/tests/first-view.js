// Reports the page's HTML once it shows the cluster, or asks to sign in.

const isLoading = () => (document.querySelector('h1')?.textContent ?? 'Loading').startsWith('Loading');

while (isLoading()) await new Promise((resume) => setTimeout(resume, 20));
await fetch('/report', { method: 'POST', body: document.body.outerHTML });

export function getServerSideProps({ query }) {
  return { props: { name: query.name ?? 'world' } };
}

export default function Home({ name }) {
  return `Hello, ${name}`;
}

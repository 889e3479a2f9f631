//! Reads installed tables, chains, sets and elements, so that a reconciler can compare them.

use super::encode::{GET_CHAIN, GET_ELEMENTS, GET_SET, GET_TABLE};
use super::error::NftError;
use super::field;
use super::field::Field;
use super::handle::Nft;
use super::object::{Element, Family, Set, Table};
use super::wire::Attributes;

/// `NFT_TABLE_F_DORMANT`
const TABLE_DORMANT: u32 = 0x1;

impl Nft {
    /// Lists all tables of the namespace, of the families we know.
    pub fn tables(&mut self) -> Result<Vec<Table>, NftError> {
        self.tables_without(0)
    }

    /// The same without the dormant ones, whose chains see no packets.
    pub fn active_tables(&mut self) -> Result<Vec<Table>, NftError> {
        self.tables_without(TABLE_DORMANT)
    }

    fn tables_without(&mut self, unwanted_flags: u32) -> Result<Vec<Table>, NftError> {
        self.list(
            "tables",
            GET_TABLE,
            0,
            |_| {},
            |found, message| {
                let Some((family, attributes)) = message.object() else {
                    return;
                };
                let flags = attributes.get(2).and_then(<[u8]>::first_chunk::<4>);
                let flags = flags.map_or(0, |bytes| u32::from_be_bytes(*bytes));
                if let (Some(family), Some(name), 0) =
                    (Family::from_number(family), attributes.text(1), flags & unwanted_flags)
                {
                    found.push(Table { family, name });
                }
            },
        )
    }

    /// Lists the names of a table's chains; none if the table does not exist.
    pub fn chains(&mut self, table: &Table) -> Result<Vec<String>, NftError> {
        self.names(&format!("chains of {table}"), GET_CHAIN, 3, table)
    }

    /// Lists the names of a table's sets and maps, without the anonymous ones; none if the table
    /// does not exist.
    pub fn sets(&mut self, table: &Table) -> Result<Vec<String>, NftError> {
        let mut names = self.names(&format!("sets of {table}"), GET_SET, 2, table)?;
        names.retain(|name| !name.starts_with("__"));
        Ok(names)
    }

    /// Lists all elements of a set or map, decoded by its fields, in no particular order.
    ///
    /// # Errors
    /// Returns [`NftError::List`] with ENOENT if it does not exist, and [`NftError::Shape`] if it
    /// has different fields.
    pub fn elements(&mut self, table: &Table, set: &Set) -> Result<Vec<Element>, NftError> {
        let what = format!("{table} {}", set.name);
        let name = |wire: &mut super::wire::Wire| {
            wire.text(1, &table.name);
            wire.text(2, &set.name);
        };
        let found =
            self.list(&what, GET_ELEMENTS, table.family.number(), name, |found, message| {
                let list = message.object().and_then(|(_, attributes)| attributes.nested(3));
                for (_, element) in list.into_iter().flatten() {
                    found.push(read(set, super::wire::attributes(element)));
                }
            })?;
        found.into_iter().collect::<Option<_>>().ok_or(NftError::Shape { what })
    }

    fn names(
        &mut self,
        what: &str,
        kind: u16,
        name: u16,
        table: &Table,
    ) -> Result<Vec<String>, NftError> {
        self.list(
            what,
            kind,
            table.family.number(),
            |_| {},
            |found, message| {
                let Some((_, attributes)) = message.object() else {
                    return;
                };
                if attributes.text(1).as_deref() == Some(&table.name) {
                    found.extend(attributes.text(name));
                }
            },
        )
    }
}

fn read(set: &Set, attributes: Attributes<'_>) -> Option<Element> {
    let key = part(&set.key, attributes.nested(1)?)?;
    let value = match &set.value {
        Some(fields) => part(fields, attributes.nested(2)?)?,
        None => Vec::new(),
    };
    Some(Element { key, value })
}

fn part(fields: &[Field], data: Attributes<'_>) -> Option<Vec<super::value::Value>> {
    let bytes = data.get(1)?;
    if bytes.len() != field::width(fields) {
        return None;
    }
    field::split(fields, bytes)
}

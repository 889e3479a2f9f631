//! Walks all fields of a request's type, to test that their names are read in any case.

use super::{UNKNOWN_FIELDS, from_value};
use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeOwned, IntoDeserializer, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};
use serde_json::{Error, Value, json};
use std::fmt::Debug;

/// Checks that a request with every field set is the same in other spellings, as `compared` shows
/// it, and differs from an empty one.
pub(crate) fn assert_any_case<T: DeserializeOwned, C: Debug + PartialEq>(compared: fn(T) -> C) {
    let read = |spell: fn(&str) -> String| {
        let mut json = Value::Null;
        T::deserialize(Sample { json: &mut json, spell }).unwrap();
        compared(from_value(json).unwrap())
    };
    let exact = read(str::to_owned);
    assert_ne!(exact, compared(from_value(json!({})).unwrap()));
    assert_eq!(read(str::to_lowercase), exact);
    assert_eq!(read(str::to_uppercase), exact);
}

/// Gives a type a value for whatever it asks for, and writes that down as JSON.
struct Sample<'a> {
    json: &'a mut Value,
    spell: fn(&str) -> String,
}

impl<'de> IntoDeserializer<'de, Error> for Sample<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Sample<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        *self.json = json!(1);
        visitor.visit_u64(1)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        *self.json = json!(true);
        visitor.visit_bool(true)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        *self.json = json!("Text");
        visitor.visit_str("Text")
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        *self.json = json!([null]);
        let item = Sample { json: &mut self.json[0], spell: self.spell };
        visitor.visit_seq(SeqDeserializer::new([item].into_iter()))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let name = std::any::type_name::<V::Value>();
        assert!(name.contains("Map<"), "`flatten` hides the fields of {name}: see UNKNOWN_FIELDS");
        let value = Sample { json: &mut self.json["Key"], spell: self.spell };
        visitor.visit_map(MapDeserializer::new([("Key", value)].into_iter()))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let spell = self.spell;
        let fields = fields.iter().copied().filter(|field| *field != UNKNOWN_FIELDS);
        let mut values: Vec<_> = fields.map(|field| (field, Value::Null)).collect();
        let samples = values.iter_mut().map(|(field, json)| (*field, Sample { json, spell }));
        let read = visitor.visit_map(MapDeserializer::new(samples))?;
        *self.json = values.into_iter().map(|(field, json)| (spell(field), json)).collect();
        Ok(read)
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str bytes byte_buf unit unit_struct
        newtype_struct tuple tuple_struct enum identifier ignored_any
    }
}
